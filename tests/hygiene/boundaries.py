"""Finds direct accesses to the machine and names of products in the engine's source.

``python -m tests.hygiene.boundaries PATH...`` lists them.
"""

import ast
import re
import sys
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]

_FUNCTIONS = re.compile(
    r"open|os\.(open|l?stat|statvfs|readlink|listdir|scandir|f?walk|access|getxattr|listxattr|uname"
    r"|cpu_count|getloadavg|sysconf|gete?[ug]id|getgroups|getgrouplist|getpid|getcwd|getenv|environ\.get)"
    r"|os\.path\.(l?exists|is(file|dir|link|mount)|realpath|samefile|get[mca]time|getsize|expanduser)"
    r"|(pwd|grp)\.get\w+|glob\.i?glob|shutil\.(which|disk_usage)|socket\.(gethostname|getfqdn)"
    r"|time\.(time(_ns)?|clock_gettime|sleep)|Path\.(home|cwd)|sqlite3\.connect|datetime\.now"
)
_PATH_METHODS = re.compile(
    r"open|read_text|read_bytes|l?stat|readlink|iterdir|r?glob|exists|samefile|expanduser"
    r"|is_(file|dir|symlink|socket|mount)"
)
_NO_PATH = re.compile(r"(host_)?files|self|os|dpkg|.*\b(system|source|_?paths|_files)")
PRODUCTS = re.compile(
    r"(?i)nginx|openresty|apache|httpd|caddy|envoy|haproxy|traefik|varnish|lighttpd|postfix"
    r"|postgres|mysql|mariadb|(?<![a-z])redis(?!t|c)|valkey|rabbitmq|pgbouncer"
    r"|docker|systemd|systemctl|journalctl|supervisor(d|ctl)|pm2|kube"
)
PROC_PATH = re.compile(r"/proc(/|$)")


def direct_accesses(source):
    """Return the line and the name of each call that reads the machine outside a reading."""
    tree = ast.parse(source)
    return sorted(
        (it.lineno, name)
        for it in _nodes_outside_reading(tree)
        if isinstance(it, ast.Call) and _is_access(it, name := ast.unparse(it.func))
    )


def _nodes_outside_reading(node):
    for child in ast.iter_child_nodes(node):
        decorators = getattr(child, "decorator_list", ())
        if not any(ast.unparse(it).startswith("reading(") for it in decorators):
            yield child
            yield from _nodes_outside_reading(child)


def _is_access(call, name):
    if _FUNCTIONS.fullmatch(name):
        return True
    owner, _, method = name.rpartition(".")
    if method == "resolve":
        return not call.args and not _NO_PATH.fullmatch(owner)
    return bool(owner and _PATH_METHODS.fullmatch(method) and not _NO_PATH.fullmatch(owner))


def mentions(source, pattern):
    """Return the line and the text of each string or name that matches, without docstrings."""
    nodes = list(ast.walk(ast.parse(source)))
    docstrings = {it.value for it in nodes if isinstance(it, ast.Expr)}
    found = set()
    for node in nodes:
        is_text = isinstance(node, ast.Constant) and node not in docstrings
        text = node.value if is_text else getattr(node, "id", getattr(node, "attr", None))
        if isinstance(text, str) and (match := pattern.search(text)):
            found.add((node.lineno, match[0]))
    return sorted(found)


if __name__ == "__main__":
    for given in map(Path, sys.argv[1:]):
        for path in sorted(given.rglob("*.py")) if given.is_dir() else [given]:
            text = path.read_text()
            rows = {"access": direct_accesses(text), "/proc": mentions(text, PROC_PATH)}
            if "integrations" not in path.parts:
                rows["product"] = mentions(text, PRODUCTS)
            for label, hits in rows.items():
                if hits:
                    print(f"{path} {label}:", *(f"{line}:{it}" for line, it in hits))  # noqa: T201
