"""Commands accept a service's name as the settings spell it."""

import argparse
from types import SimpleNamespace

import pytest

from engine.cli import mute
from engine.cli.change import record as change_record
from engine.cli.common.external_names import externals_named
from engine.cli.common.service_argument import service_argument
from engine.cli.maintenance import start as maintenance_start
from engine.config.services import take_fleet
from engine.stream.state import MuteTargetRow


@pytest.mark.parametrize("written", ["php8.2-fpm", "postgresql@15-main", "OrderService", "web"])
def test_the_spelling_of_the_settings_names_the_service(written):
    manifest, _ = take_fleet({"service": [{"name": written}]}, "fleet")
    name = manifest.service[0].name
    for add, more, expected in (
        (change_record.add_arguments, ["v2"], name),
        (maintenance_start.add_start_arguments, [], [name]),
    ):
        parser = argparse.ArgumentParser()
        add(parser)
        assert parser.parse_args([written, *more]).service == expected
    row = SimpleNamespace(name=name, target=name, kind="service")
    assert mute.find_target(written, {name: row}, "a service") is row


@pytest.mark.parametrize("typed", ["", "web*", "../web", "--"])
def test_other_text_does_not_become_the_name_of_a_service(typed):
    assert service_argument(typed) == typed


@pytest.mark.parametrize("typed", ["host-Web1", "host-DB_2"])
def test_the_name_of_a_machine_keeps_its_spelling(typed):
    assert service_argument(typed) == typed


@pytest.mark.parametrize("typed", ["db.vendor.test", "db.vendor.test:5432", "DB.vendor.test"])
def test_a_host_names_its_external_dependency(typed):
    rows = {
        it: MuteTargetRow(it, "external", it, "") for it in ("db.vendor.test:5432", "db.test:25")
    }
    assert externals_named(service_argument(typed), rows) == [rows["db.vendor.test:5432"]]
