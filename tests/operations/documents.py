"""The sections of our Markdown documents, and the commands in them."""

import re
import textwrap
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
OPERATIONS = tuple(f"docs/operating/{page}.md" for page in ("SETUP", "CLUSTER_CHANGES", "MAINTENANCE", "RECOVERY"))
COMPATIBILITY = "docs/COMPATIBILITY.md"
SECURITY = "docs/operating/SECURITY.md"
MONITORING = "docs/operating/MONITORING.md"
DEPLOY = "deploy/README.md"
GUIDES = [
    *OPERATIONS,
    COMPATIBILITY,
    SECURITY,
    MONITORING,
    "docs/operating/HEALTH.md",
    "docs/operating/SICK_NODES.md",
    DEPLOY,
]

BLOCK = re.compile(r"^ *```(\w*)\n(.*?)^ *```$", re.M | re.S)


def read(path):
    """The text of a file, or of a tuple of pages as one document."""
    return "".join(map(read, path)) if isinstance(path, tuple) else (ROOT / path).read_text()


def anchor(heading):
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")


def sections(path):
    """The text under each heading, by the heading's anchor."""
    _, *parts = re.split(r"^#+ (.*)$", read(path), flags=re.M)
    return {anchor(heading): text for heading, text in zip(parts[::2], parts[1::2], strict=True)}


def blocks(path, section):
    """The shell scripts of a section."""
    found = BLOCK.findall(sections(path)[section])
    return [textwrap.dedent(script) for language, script in found if language == "sh"]


def inline_code(text):
    return re.findall(r"`([^`\n]+)`", BLOCK.sub("", text))
