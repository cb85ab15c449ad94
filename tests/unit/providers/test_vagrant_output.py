"""Parsing of the recorded output of Vagrant in tests/golden/vagrant."""

from pathlib import Path

import pytest

from redis_ha.providers.vagrant import error_summary, progress_line
from redis_ha.templates import PROJECT

RECORDED = PROJECT / "tests" / "golden" / "vagrant"

ERRORS = {
    "no-registry": (
        "The box 'nobody/nothing' could not be found or could not be accessed in the remote "
        "catalog: Could not resolve host: vagrantcloud.com"
    ),
    "settings": (
        "Libvirt Provider: * The following settings shouldn't exist: no_such_setting * cannot set "
        "cpu_features with cpu_model unset, please set a model or skip setting features."
    ),
    "vagrantfile": (
        "There was an error loading a Vagrantfile: Errno::ENOENT: No such file or directory @ "
        "rb_sysopen - /srv/redis-ha/.state/default/vagrant/machines.json"
    ),
    "no-virtualbox": "Vagrant could not detect VirtualBox!",
    "taken-name": (
        "Name `redis-ha-default-0badcafe-redis1` of domain about to create is already taken."
    ),
    "kvm": (
        "Call to virDomainCreateWithFlags failed: internal error: qemu unexpectedly closed the "
        "monitor: 2026-11-24T19:31:22.758664Z qemu-system-x86_64: error: failed to set MSR 0x10a "
        "to 0x69 qemu-system-x86_64: ../../target/i386/kvm/kvm.c:3183: kvm_buf_set_msrs: "
        "Assertion `ret == cpu->kvm_msr_buf->nmsrs' failed."
    ),
    "no-libvirt": (
        "Error while connecting to Libvirt: Error making a connection to libvirt URI "
        "qemu+unix:///system?socket=/run/none/libvirt-sock: Call to virConnectOpen failed: Failed "
        "to connect socket to '/run/none/libvirt-sock': No such file or directory"
    ),
}


def recorded(name: str) -> str:
    return (RECORDED / f"{name}.txt").read_text(encoding="utf-8")


@pytest.mark.parametrize("name", ERRORS)
def test_error_summary_is_the_line_with_the_reason(name: str) -> None:
    assert error_summary(recorded(f"error-{name}")) == ERRORS[name]


def test_every_recorded_error_has_a_summary() -> None:
    names = {path.stem.removeprefix("error-") for path in Path(RECORDED).glob("error-*.txt")}
    assert names == set(ERRORS)


@pytest.mark.parametrize("output", ["", "\n\n  \n"])
def test_empty_output_has_a_summary(output: str) -> None:
    assert error_summary(output) == "no output"


def test_unknown_error_is_not_changed() -> None:
    assert error_summary("Something new.\nIt has two lines.\n") == "Something new."


def test_progress_has_only_the_main_steps() -> None:
    lines = [news for line in recorded("up").splitlines() if (news := progress_line(line))]
    assert lines == [
        "redis2: starting",
        "redis1: starting",
        "redis2: booted",
        "redis1: booted",
        "redis1: configuring the network",
    ]
