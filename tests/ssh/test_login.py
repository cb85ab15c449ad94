"""Where `ssh HOST` logs in, the provider `hosts` does; both refuse the same host keys."""

import shlex
import subprocess
from contextlib import nullcontext

import pytest
from paramiko import PKey

from redis_ha.errors import CheckFailed, ProviderError, Unreachable
from redis_ha.providers.ssh_host_keys import HostKeyRefused, KnownKeys, known_hosts_of

RIGHT = "IdentityFile {home}/right"
HOP = f"User ops\n{RIGHT}\nHost server\n"
CONFIGURATIONS = {
    "a comment after a value": f"Port {{port}} # comment\n{RIGHT}",
    "Include": "Include {home}/included",
    "a false Match": f"{RIGHT}\nMatch localnetwork 203.0.113.0/24\n  Port 1",
    "a true Match": f"Match exec true\n  {RIGHT}",
    "two keys": f"IdentityFile {{home}}/wrong\n{RIGHT}",
    "unusable keys": f"IdentityFile /missing\nIdentityFile {{home}}/included\n{RIGHT}",
    "tokens": "IdentityFile {home}/%n-%r",
    "ProxyCommand none": f"ProxyCommand none\n{RIGHT}",
    "ProxyJump": f"{HOP}ProxyJump hop",
    "ProxyCommand": f"{HOP}ProxyCommand ssh -F {{home}}/.ssh/config -W %h:%p hop",
    "options for a person": f"{RIGHT}\nRequestTTY yes\nControlMaster auto\nForwardAgent yes",
}


def assert_works(machine):
    """Check OpenSSH itself, Fabric, and the `ssh` command that the tool builds."""
    assert machine.openssh_works()
    node = machine.node()
    assert node.run("echo", "in").stdout == "in\n"
    assert subprocess.check_output(node.piped("echo", "in")) == b"in\n"


@pytest.mark.parametrize("lines", CONFIGURATIONS.values(), ids=CONFIGURATIONS)
def test_configuration(machine, lines):
    machine.write("included", RIGHT)
    machine.run("cp right server-ops")
    machine.configure(lines)
    machine.start()
    assert_works(machine)


@pytest.mark.parametrize(
    ("variable", "lines"),
    [
        ("OTHER", "IdentityAgent {home}/agent"),
        ("OTHER", "IdentityAgent $OTHER"),
        ("SSH_AUTH_SOCK", "IdentitiesOnly yes\nIdentityFile {home}/right.pub"),
    ],
)
def test_key_of_an_agent(machine, monkeypatch, variable, lines):
    monkeypatch.setenv(variable, machine.agent("wrong", "right"))
    machine.run("rm right")
    machine.configure(lines)
    machine.start()
    assert_works(machine)


@pytest.mark.parametrize("form", ["rsa -b 2048 -m PEM", "rsa -b 2048 -m PKCS8", "ecdsa"])
def test_form_of_a_key(machine, form):
    machine.run("rm right right.pub")
    machine.run(f"ssh-keygen -q -t {form} -f right -N", "")
    machine.start()
    assert_works(machine)


@pytest.mark.parametrize("place", ["beside", "CertificateFile", "agent"])
def test_certificate_of_the_user(machine, monkeypatch, place):
    machine.run("ssh-keygen -s ca -I ops -n ops wrong.pub")
    lines = "IdentityFile {home}/wrong"
    if place == "CertificateFile":
        machine.run("mv wrong-cert.pub signed")
        lines += "\nCertificateFile {home}/signed"
    if place == "agent":
        monkeypatch.setenv("SSH_AUTH_SOCK", machine.agent("wrong"))
        lines = "IdentityFile none"
    machine.configure(lines)
    machine.start()
    assert_works(machine)


KNOWN = {
    "lines with markers": "@cert-authority *.example {ca}\n@revoked * {wrong}\n{name} {host}",
    "a pattern": "[127.0.204.*]:{port} {host} a comment",
    "an old and a new key": "{name} {wrong}\n{name} {host}",
    "a damaged line": "half a\n{name} {host}",
    "no port": "{address} {host}",
}


@pytest.mark.parametrize("lines", KNOWN.values(), ids=KNOWN)
def test_known_hosts(machine, lines):
    machine.know(lines)
    machine.start()
    assert_works(machine)


def test_hashed_alias_in_another_file(machine):
    machine.know("")
    machine.write("other", "db {host}")
    machine.run("ssh-keygen -H -f other")
    machine.configure(f"{RIGHT}\nHostKeyAlias db\nUserKnownHostsFile /missing {{home}}/other")
    machine.start()
    assert_works(machine)


def test_server_shows_the_kind_of_key_that_is_known(machine):
    machine.run("ssh-keygen -q -t ecdsa -f second -N", "")
    machine.know(f"{{name}} {(machine.home / 'second.pub').read_text()}")
    machine.start("HostKey {home}/second")
    assert_works(machine)


AUTHORITY = "@cert-authority * {ca}"
SIGN = "-s ca -h -n {address}"


def start_with_certificate(machine, known, options):
    machine.run(f"ssh-keygen -I server {options} host.pub")
    machine.know(known)
    machine.start("HostCertificate {home}/host-cert.pub")


def test_certificate_of_the_host(machine):
    start_with_certificate(machine, AUTHORITY, SIGN)
    assert_works(machine)


@pytest.mark.parametrize(
    ("algorithm", "option", "is_accepted"),
    [
        ("rsa-sha2-512", "", True),
        ("ssh-rsa", "", False),
        ("ssh-rsa", "CASignatureAlgorithms +ssh-rsa", True),
    ],
)
def test_signature_with_sha1_needs_the_option_of_openssh(machine, algorithm, option, is_accepted):
    machine.run("ssh-keygen -q -t rsa -b 2048 -f rsa -N", "")
    machine.configure(f"{RIGHT}\n{option}")
    known = f"@cert-authority * {(machine.home / 'rsa.pub').read_text()}"
    start_with_certificate(machine, known, f"-s rsa -t {algorithm} -h -n {{address}}")
    assert machine.openssh_works() is is_accepted
    refusal = nullcontext() if is_accepted else pytest.raises(Unreachable, match="not found")
    with refusal:
        assert machine.provider().running() == {"redis1"}


@pytest.mark.parametrize("known", ["{name} {host}", AUTHORITY])
def test_known_hosts_of_the_user_work_from_the_state_folder_of_a_colleague(machine, known):
    start_with_certificate(machine, known, SIGN)
    machine.run("ssh-keygen -H -f .ssh/known_hosts")
    (host,) = machine.provider().hosts()
    host.access.known_hosts.write_text(known_hosts_of([host.access]))
    machine.know("")
    assert machine.provider().running() == {"redis1"}


REFUSED = {
    "another authority": (AUTHORITY, "-s wrong -h -n {address}", "not found"),
    "another host": (AUTHORITY, "-s ca -h -n other", "not found"),
    "no principals": (AUTHORITY, "-s ca -h", "not found"),
    "brackets, which are no pattern": (AUTHORITY, "-s ca -h -n 127.0.204.[1]", "not found"),
    "expired": (AUTHORITY, f"{SIGN} -V -2d:-1d", "not found"),
    "an authority for others": ("@cert-authority *.example {ca}", SIGN, "not found"),
    "a revoked authority": (f"{AUTHORITY}\n@revoked * {{ca}}", SIGN, "is revoked in"),
    "a revoked key": ("{name} {host}\n@revoked * {host}", SIGN, "is revoked in"),
    "another key": ("{name} {wrong}", SIGN, "does not match"),
    "an excluded host": ("*,!{name},!{address} {host}", SIGN, "not found"),
}


@pytest.mark.parametrize(("known", "options", "reason"), REFUSED.values(), ids=REFUSED)
def test_refused_host_key(machine, known, options, reason):
    start_with_certificate(machine, known, options)
    assert not machine.openssh_works()
    with pytest.raises(Unreachable, match=reason):
        machine.provider().running()


def assert_refused(machine, reason):
    """Check the same three."""
    assert not machine.openssh_works()
    with pytest.raises(Unreachable, match=reason):
        machine.provider().running()
    assert subprocess.run(machine.node().piped("true"), check=False).returncode


COMMAND = "KnownHostsCommand /bin/echo"
RESTRICTIONS = {
    "UserKnownHostsFile": ("UserKnownHostsFile {home}/other", "does not match"),
    "RevokedHostKeys": ("RevokedHostKeys {home}/host.pub", "is revoked in"),
    "a revocation list": ("RevokedHostKeys {home}/krl", "is revoked in"),
    "a missing list": ("RevokedHostKeys {home}/missing", "cannot be compared with `Revoked"),
    "a damaged list": ("RevokedHostKeys {home}/sshd_config", "cannot be compared with `Revoked"),
    "HostKeyAlgorithms": ("HostKeyAlgorithms ecdsa-sha2-nistp256", "does not match"),
    "KnownHostsCommand": (f"{COMMAND} @revoked %H {{host}}", "is revoked in KnownHostsCommand"),
}


@pytest.mark.parametrize(("option", "reason"), RESTRICTIONS.values(), ids=RESTRICTIONS)
def test_option_refuses_a_key_of_the_default_file(machine, option, reason):
    machine.write("other", "{name} {wrong}")
    machine.run("ssh-keygen -q -k -f krl host.pub")
    machine.run("ssh-keygen -q -t ecdsa -f second -N", "")
    machine.configure(f"{RIGHT}\n{option}")
    machine.start("HostKey {home}/second")
    assert_refused(machine, reason)


def test_revoked_authority_is_refused(machine):
    machine.configure(f"{RIGHT}\nRevokedHostKeys {{home}}/ca.pub")
    start_with_certificate(machine, AUTHORITY, SIGN)
    assert_refused(machine, "is revoked in")


def test_small_rsa_key_is_refused(machine):
    machine.run("ssh-keygen -q -t rsa -b 2048 -f rsa -N", "")
    machine.know(f"{{name}} {(machine.home / 'rsa.pub').read_text()}")
    machine.configure(f"{RIGHT}\nRequiredRSASize 3072")
    machine.start("HostKey {home}/rsa")
    assert_refused(machine, "has 2048 bits")


@pytest.mark.parametrize("is_checked", [True, False])
def test_other_key_of_the_address_is_refused(machine, is_checked):
    """No connection is made: `ssh` does not check the addresses of loopback."""
    machine.know("{name} {host}\n[192.0.2.11]:{port} {wrong}")
    machine.configure(f"CheckHostIP {'yes' if is_checked else 'no'}")
    known = KnownKeys(machine.provider().hosts()[0].access)
    with pytest.raises(HostKeyRefused, match="CheckHostIP") if is_checked else nullcontext():
        known.check(PKey.from_path(machine.home / "host"), "ssh-ed25519", "192.0.2.11")


def test_options_accept_other_keys(machine):
    machine.know("")
    options = "RevokedHostKeys {home}/wrong.pub\nHostKeyAlgorithms ssh-ed25519\nCheckHostIP yes"
    machine.configure(f"{RIGHT}\n{options}\n{COMMAND} %H {{host}}")
    machine.start()
    assert_works(machine)


def test_advised_command_removes_the_old_host_key(machine):
    machine.know("{name} {wrong}")
    machine.start()
    with pytest.raises(Unreachable) as caught:
        machine.provider().running()
    subprocess.run(shlex.split(str(caught.value).split("`")[1]), check=True)
    with pytest.raises(Unreachable, match=rf"`ssh -p {machine.port} ops@server`$"):
        machine.provider().running()


def test_advised_command_passes_the_jump_host_with_the_key_of_the_inventory(machine):
    machine.configure("Host server\n  HostKeyAlias behind")
    machine.start()
    settings = {"user": "ops", "jump": "hop", "key": str(machine.home / "right")}
    with pytest.raises(Unreachable, match=r"redis1 \(behind\): SHA256:") as caught:
        machine.provider(**settings).running()
    # ssh ignores HOME. The user answers "yes".
    options = f"-F {machine.home}/.ssh/config -o BatchMode=yes -o StrictHostKeyChecking=accept-new"
    command = str(caught.value).split("`")[3].replace("ssh ", f"ssh {options} ")
    subprocess.run(shlex.split(command), stdin=subprocess.DEVNULL, check=False)
    assert machine.provider(**settings).running() == {"redis1"}


@pytest.mark.parametrize(
    ("lines", "ending"),
    [
        ("ProxyCommand sh -c 'echo no route >&2'", ": ProxyCommand: no route"),
        ("IdentityFile {home}/right.pub", "works once `ssh-add -l` lists it"),
        (
            "IdentityFile {home}/wrong\nPKCS11Provider /token.so",
            "; redis-ha ignores `PKCS11Provider` in the SSH configuration",
        ),
    ],
)
def test_failed_login_has_one_line(machine, lines, ending):
    machine.configure(lines)
    machine.start()
    with pytest.raises(CheckFailed, match=r"^redis1: no SSH to ops@") as caught:
        machine.provider().require_logins()
    assert str(caught.value).endswith(ending)


def test_error_in_the_configuration_has_its_line(machine):
    machine.configure("Prot 22")
    with pytest.raises(ProviderError, match=r"config: line 1: Bad configuration option: prot$"):
        machine.provider()


def test_missing_openssh_is_named(machine, monkeypatch):
    monkeypatch.setenv("PATH", "")
    with pytest.raises(ProviderError, match="apt-get install openssh-client"):
        machine.provider()


@pytest.mark.parametrize(("line", "user"), [("", "ops"), ("User guest", "guest")])
def test_jump_host_has_its_own_user_or_that_of_the_inventory(machine, line, user):
    machine.configure(f"Host hop\n{line}")
    assert machine.provider(user="ops", jump="hop").hosts()[0].access.jump.user == user
