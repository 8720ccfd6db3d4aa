"""A stand-in for Kubernetes, which runs the pods of the chart as processes on a site's loopback addresses.

It obeys the startup and readiness probes, and restarts a container that exits. It has no DNS and no NetworkPolicy.
"""

import contextlib
import http.client
import re
import shutil
import ssl
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from chart import pod_of, render, run
from machines import HTTP, PATIENCE

# The seconds until a Service has learnt that a pod is no longer ready.
PROPAGATION = 0.5
# The seconds before a restart of a container; the kubelet waits longer after the first restart.
BACKOFF = 1


def request(host, tls, method, path, body=None, timeout=PATIENCE):
    """The status and the body of one request, which is never repeated."""
    try:
        with contextlib.closing(http.client.HTTPSConnection(host, HTTP, timeout=timeout, context=tls)) as connection:
            connection.request(method, path, body)
            response = connection.getresponse()
            return response.status, response.read()
    except (OSError, http.client.HTTPException) as error:
        return None, repr(error)


class Pod:
    """The files and the variables of a pod's container."""

    def __init__(self, site, workload, number):
        self.site, self.host, self.root = site, site.host(number), site.machine(number)
        self.spec = pod_of(workload)["spec"]
        [self.container] = self.spec["containers"]
        for folder in ("config", "data"):
            (self.root / folder).mkdir(parents=True, exist_ok=True)
        self.env = dict(site.env)
        for variable in self.container["env"]:
            if "value" in variable:
                self.env[variable["name"]] = self.localized(variable["value"])

    def localized(self, text):
        text = re.sub(r"cartwheel-(\d)-0\.cartwheel\.db\.svc", r"db-\1", text).replace("[::]", self.host)
        text = text.replace("/etc/cartwheel", f"{self.root}/config").replace("/var/lib/cartwheel", f"{self.root}/data")
        return self.site.localized(text)


class NodePod(Pod):
    """A node, and the thread that acts as its kubelet."""

    def __init__(self, site, workload, number, tls):
        super().__init__(site, workload, number)
        self.number, self.tls = number, tls
        self.exit_codes = []
        # The readiness probes since the last start of the container.
        self.probes = 0
        self.is_ready = False
        self.deleted = threading.Event()
        self.kubelet = threading.Thread(target=self._keep_running)

    def mount(self, configs):
        config, secret = self.spec["volumes"][0]["projected"]["sources"]
        files = {}
        for item in config["configMap"]["items"]:
            files[item["path"]] = self.localized(configs["data"][item["key"]])
        for item in secret["secret"]["items"]:
            files[item["path"]] = (self.site.home / f"node-{self.number}" / item["key"]).read_text()
        for name, text in files.items():
            (self.root / "new").write_text(text)
            (self.root / "new").chmod(0o440)
            (self.root / "new").replace(self.root / "config" / name)

    def delete(self):
        self.deleted.set()
        self.kubelet.join()

    def _keep_running(self):
        command = [
            self.localized(word) for word in self.container.get("command", ["cartwheel"]) + self.container["args"]
        ]
        while not self.deleted.is_set():
            with (self.root / "log").open("a") as log:
                self.process = subprocess.Popen(command, env=self.env, stdout=log, stderr=log)
            try:
                self._probe_until_exit()
                self._turn_unready()
            finally:
                self.process.kill()
            self.probes = 0
            self.exit_codes.append(self.process.wait())
            self.deleted.wait(BACKOFF)

    def _probe_until_exit(self):
        startup, readiness = self.container["startupProbe"], self.container["readinessProbe"]
        while not self._passes(startup):
            if not self._runs_for(startup["periodSeconds"]):
                return
        failures = 0
        while True:
            failures = 0 if self._passes(readiness) else failures + 1
            if failures == 0:
                self.is_ready = True
            elif failures >= readiness.get("failureThreshold", 3):
                self._turn_unready()
            self.probes += 1
            if not self._runs_for(readiness["periodSeconds"]):
                return

    def _passes(self, probe):
        return request(self.host, self.tls, "GET", probe["httpGet"]["path"], timeout=probe["timeoutSeconds"])[0] == 200

    def _runs_for(self, seconds):
        end = time.monotonic() + seconds
        while self.process.poll() is None and not self.deleted.wait(0.05):
            if time.monotonic() >= end:
                return True
        return False

    def _turn_unready(self):
        if self.is_ready:
            time.sleep(PROPAGATION)
            self.is_ready = False


class Release:
    """A Helm release with certificates for five nodes."""

    def __init__(self, site):
        self.site, self.nodes = site, {}
        site.run("cartwheel cluster init --tls db-1 db-2 db-3 db-4 db-5")
        self.admin = site.home / "admin"
        self.anonymous = ssl.create_default_context(cafile=self.admin / "ca.crt")
        self.tls = ssl.create_default_context(cafile=self.admin / "ca.crt")
        self.tls.load_cert_chain(self.admin / "client.crt", self.admin / "client.key")

    def upgrade(self, values):
        """Acts as `helm upgrade --install`: a running node gets new files, and keeps its command."""
        objects = render(values | {"cli": {"enabled": True}})
        [configs] = [each for each in objects if each["kind"] == "ConfigMap"]
        removed = set(self.nodes)
        for each in objects:
            if each["kind"] == "Deployment":
                self.cli = Pod(self.site, each, 9)
                shutil.copytree(self.admin, self.cli.root / "config", dirs_exist_ok=True)
            elif each["kind"] == "StatefulSet":
                number = int(pod_of(each)["metadata"]["labels"]["cartwheel-node"])
                removed.discard(number)
                pod = self.nodes.get(number) or NodePod(self.site, each, number, self.anonymous)
                pod.mount(configs)
                if number not in self.nodes:
                    self.nodes[number] = pod
                    pod.kubelet.start()
        for number in removed:
            self.nodes[number].delete()
            del self.nodes[number]

    def exec(self, command):
        """Runs `cartwheel` in the pod of the command line."""
        return run("cartwheel", *command.split(), env=self.cli.env, cwd=self.cli.root / "data", timeout=PATIENCE)

    def ready_hosts(self):
        return [pod.host for pod in list(self.nodes.values()) if pod.is_ready]

    def assert_ready(self):
        for pod in self.nodes.values():
            assert pod.is_ready, (pod.root / "log").read_text()[-2000:]

    def close(self):
        with ThreadPoolExecutor() as threads:
            list(threads.map(NodePod.delete, self.nodes.values()))
