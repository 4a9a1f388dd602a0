"""The shell scripts that add a scenario's service to a fleet, and its certificates."""

import shlex
from datetime import UTC, datetime, timedelta
from pathlib import Path

import msgspec
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from lab.prevention.scenarios import Scenario

SOURCES = Path(__file__).resolve().parent
LIFETIME = timedelta(hours=2)
_PYTHON = (
    "-v /usr/bin/python3.11:/usr/bin/python3.11:ro -v /usr/lib/python3.11:/usr/lib/python3.11:ro"
)


def setup_script(scenario: Scenario, port: int, image: str) -> str:
    """Return the script that starts the scenario's service, in a container if there is an ``image``."""
    name, mount = scenario.name, scenario.mount
    home = f"/run/apps/{name}" if image else f"/srv/{name}"
    workload = shlex.quote(msgspec.json.encode(scenario.workload).decode())
    command = f"{scenario.script or '/usr/bin/python3.11 workload.py'} {port} {workload}"
    sources = shlex.quote(str(SOURCES))
    lines = [f"mkdir -p {home} {mount}", f"cp {sources}/workload.py {sources}/*.js {home}"]
    if mount:
        lines.append(f"mount -t tmpfs -o mode=755,{scenario.mount_options} tmpfs {mount}")
    lines += [f"PORT={port}", scenario.setup]
    if image:
        options = [f"--ulimit {key}={it}" for key, it in scenario.ulimits.items()]
        options += [f"-v {mount}:/data"] * bool(mount)
        lines.append(
            f"docker run -d --name {name} --restart unless-stopped -p 127.0.0.1:{port}:{port} "
            f"{_PYTHON} -v {home}:/app:ro -w /app {' '.join(options)} {scenario.docker_options} "
            f"{image} {command}"
        )
    else:
        unit = ["[Service]", f"WorkingDirectory={home}", f"ExecStart={command}", "Restart=always"]
        unit += [f"Limit{key.upper()}={it}" for key, it in scenario.ulimits.items()]
        unit += ["[Install]", "WantedBy=multi-user.target"]
        lines.append(f"printf '%s\\n' {shlex.join(unit)} >/etc/systemd/system/{name}.service")
        lines.append(f"systemctl enable -q --now {name}")
    return "\n".join(lines)


def certificates(host: str, expires_at: float) -> dict[str, str]:
    """Return a new authority, a key, an expiring certificate and its successor, as PEM by name."""
    ca_key, key = (ec.generate_private_key(ec.SECP256R1()) for _ in range(2))
    expiry, pem = datetime.fromtimestamp(expires_at, UTC), serialization.Encoding.PEM

    def issue(name: str, end: datetime) -> str:
        builder = x509.CertificateBuilder(
            issuer_name=x509.Name.from_rfc4514_string("CN=authority"),
            subject_name=x509.Name.from_rfc4514_string(f"CN={name}"),
            public_key=(key if name == host else ca_key).public_key(),
            serial_number=x509.random_serial_number(),
        )
        return (
            builder.not_valid_before(expiry - LIFETIME)
            .not_valid_after(end)
            .add_extension(x509.BasicConstraints(name != host, None), critical=True)
            .add_extension(x509.SubjectAlternativeName([x509.DNSName(name)]), critical=False)
            .sign(ca_key, hashes.SHA256())
            .public_bytes(pem)
            .decode()
        )

    plain = serialization.NoEncryption()
    return {
        "CA": issue("authority", expiry + timedelta(days=365)),
        "KEY": key.private_bytes(pem, serialization.PrivateFormat.PKCS8, plain).decode(),
        "EXPIRING": issue(host, expiry),
        "RENEWED": issue(host, expiry + LIFETIME),
    }
