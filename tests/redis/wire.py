"""A Redis connection that never retries or reconnects, and keeps the type of each reply."""

import socket
import time


class Error(str):
    @property
    def code(self):
        return self.split()[0]


class Aggregate(list):
    def __init__(self, mark, items):
        super().__init__(items)
        self.mark = mark


def port_of(cluster, node=1):
    return int(cluster.endpoints[node - 1].rpartition(":")[2]) + 3


def eventually(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def encode(command):
    """A command is a list of words, or a text with spaces between its words."""
    words = command.split() if isinstance(command, str) else command
    words = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%b\r\n" % (len(word), word) for word in words)


class Connection:
    def __init__(self, address, tls=None):
        """The address is a port on loopback, or the path of a Unix socket."""
        is_port = isinstance(address, int)
        self.socket = socket.socket(socket.AF_INET if is_port else socket.AF_UNIX)
        self.socket.settimeout(60)
        self.socket.connect(("127.0.0.1", address) if is_port else str(address))
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname="127.0.0.1")
        self.input = self.socket.makefile("rb")

    def close(self):
        self.input.close()
        self.socket.close()

    def __call__(self, command):
        return self.pipeline(command)[0]

    def pipeline(self, *commands):
        self.send(commands)
        return [self.read() for _ in commands]

    def send(self, commands):
        self.socket.sendall(b"".join(map(encode, commands)))

    def read(self):
        """A status is a `str`, a bulk string is `bytes`, and a null is the text `$-1`, `*-1` or `_`.

        The other scalars of RESP3 are texts with their mark, such as `,1.5` and `#t`.
        """
        line = self.input.readline().decode("latin-1")
        if not line:
            raise EOFError("the server has closed the connection")
        match line[0], line[1:-2]:
            case ("$" | "*", "-1") | ("_" | "," | "#" | "(", _):
                return line[:-2]
            case "+", text:
                return text
            case "-", text:
                return Error(text)
            case ":", number:
                return int(number)
            case ("$" | "=") as mark, length:
                data = self.input.read(int(length) + 2)[:-2]
                return data if mark == "$" else mark + data.decode("latin-1")
            case ("*" | "~" | "%" | ">") as mark, count:
                return Aggregate(mark, [self.read() for _ in range(int(count) * (2 if mark == "%" else 1))])
        raise ValueError(f"{line!r} is no reply")
