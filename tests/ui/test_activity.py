"""CPU, memory, temperature and watts on tiles, in the table and in the node pane."""

import re

import pytest
from msgspec.structs import replace

from plasmatui.model import wire
from plasmatui.model.activity import Activity, Gauge
from plasmatui.model.node import PowerState
from plasmatui.model.parts import Defect, Part, PartKind
from plasmatui.model.words import Power
from plasmatui.report.glyphs import Glyphs
from plasmatui.ui.nodes.activity import Shown, ShownActivity, tile_lines
from tests.support.states import finding
from tests.ui.fake import NOW
from tests.ui.test_first_view import calm
from tests.ui.test_travel import go, past

LARGE = (200, 60)


def activity(cpu=12, *, age=2.0):
    at = NOW - age
    return Activity(Gauge(cpu, at), Gauge(41, at), Gauge(47, at), Gauge(180, at), (0, 50, 100, cpu))


def busy_world(**readings):
    world = calm()
    world.states = {name: replace(each, power=PowerState(Power.ON, NOW - 9000)) for name, each in world.states.items()}
    world.activity = readings
    return world


def tile(ui, name):
    view = ui.main.view
    (x, y), layout = view.cells.cells.places[name], view.cells.cells
    rows = (view.cells.render_line(y + line).text[x + 1 : x + layout.cell] for line in range(1, layout.shape.lines))
    return [" ".join(re.sub("[━─]", "", row).split()) for row in rows]


@pytest.mark.parametrize(
    ("size", "lines"),
    [
        (LARGE, ["cpu 12% ▁▅█▁", "mem 41%", "47°C 180 W"]),
        ((160, 48), ["cpu 12% ▁▅█▁ mem 41%", "47°C 180 W"]),
        ((120, 40), ["cpu 12% mem 41%", "47°C 180 W"]),
        ((120, 36), ["cpu 12% mem 41%"]),
    ],
)
async def test_tile_shows_as_much_as_fits_and_the_pane_shows_all(cockpit, size, lines):
    async with cockpit(busy_world(node01=activity()), size, grid=True) as ui:
        await ui.settle(lambda: "cpu 12% ▁▅█▁  mem 41%  47°C  180 W" in ui.main.view.detail.pane.text)
        assert tile(ui, "node01") == lines
        assert tile(ui, "node02")[0] == "healthy"
        ui.world.activity["node01"] = activity(99)
        await ui.settle(lambda: tile(ui, "node01")[0].startswith("cpu 99%"))


@pytest.mark.parametrize(
    ("readings", "power", "lines"),
    [
        (activity(age=90), None, ["cpu 12% 1m ago", "mem 41% 1m ago", "47°C 180 W"]),
        (activity(age=400), None, ["cpu 12% 6m ago", "mem 41% 6m ago", "47°C 180 W 6m ago"]),
        (activity(age=4000), None, ["healthy", "", ""]),
        (activity(age=-300), None, ["healthy", "", ""]),  # the clock was set back
        (activity(age=30), PowerState(Power.ON, NOW - 20), ["healthy", "", ""]),
        (activity(), PowerState(Power.OFF, NOW - 20), ["off", "", ""]),
        (replace(activity(), cpu=None, temperature=None), None, ["mem 41%", "180 W", ""]),
    ],
)
async def test_old_reading_has_its_age_and_a_missing_one_is_left_out(cockpit, readings, power, lines):
    world = busy_world(node01=readings)
    world.states["node01"] = replace(world.states["node01"], power=power or world.states["node01"].power)
    async with cockpit(world, LARGE, grid=True) as ui:
        await ui.settle(lambda: "node01" in ui.main.view.cells.cells.places)
        assert tile(ui, "node01") == lines


async def test_fault_takes_the_tile_and_moves_no_box(cockpit):
    async with cockpit(busy_world(node01=activity()), LARGE, grid=True) as ui:
        await ui.settle(lambda: "cpu" in ui.text())
        view = ui.main.view
        boxes = dict(view.frames.boxes)
        assert boxes[view.cells].height < 24
        assert boxes[view.panes.console].height > 30
        ui.world.change("node01", findings=(finding("node-down", since=NOW - 5),))
        await ui.settle(lambda: tile(ui, "node01")[0] == "down")
        assert (tile(ui, "node01")[1:], view.frames.boxes) == (["", ""], boxes)


async def test_long_title_of_a_fault_takes_a_second_line(cockpit):
    supply = Part("PSU2 Status", PartKind.SUPPLY, label="PSU2", defect=Defect.NO_INPUT_POWER)
    world = busy_world(node01=activity())
    world.states["node01"] = replace(world.states["node01"], findings=(finding("part-failed", supply),))
    async with cockpit(world, (120, 40), grid=True) as ui:
        await ui.settle(lambda: "node01" in ui.main.view.cells.cells.places)
        assert tile(ui, "node01") == ["PSU2 has no input", "power"]


async def test_past_has_no_readings(cockpit):
    world = busy_world(node01=activity(age=20))
    states = tuple(world.states.values())
    world.answers[wire.AskPast] = lambda _, body: replace(past(world, body.at), states=states)
    async with cockpit(world, LARGE, grid=True) as ui:
        await ui.settle(lambda: "cpu" in ui.text())
        await go(ui, "at -10s")
        await ui.settle(lambda: ui.context.store.past is not None and "cpu" not in ui.text())
        await go(ui, "now")
        await ui.settle(lambda: "cpu" in ui.text())


async def test_table_sorts_by_a_reading_and_keeps_its_cursor(cockpit):
    world = busy_world(node01=activity(9), node02=activity(80), node03=activity(30, age=400))
    async with cockpit(world, LARGE) as ui:
        await ui.settle(lambda: re.search(r"node03 .* 30% 6m ago +41% 6m ago +47°C 6m ago +180 W 6m ago", ui.text()))
        ui.main.view._order_by("cpu")
        assert ui.context.order[:4] == ("node02", "node03", "node01", "node04")
        ui.world.activity["node01"] = activity(95)
        await ui.settle(lambda: ui.context.order[:3] == ("node01", "node02", "node03"))
        assert ui.context.current == "node01"


@pytest.mark.parametrize("is_ascii", [False, True])
@pytest.mark.parametrize("age", ["", "29m ago"])
def test_no_tile_overflows_or_shows_a_reading_without_its_age(is_ascii, age):
    shown = ShownActivity(*(Shown(100, text, age) for text in ("100%", "100%", "101 C", "2161 W")), (100,) * 40)
    for width in range(17, 39):
        for count in (1, 2, 3):
            lines = tile_lines(shown, Glyphs(is_ascii), width, count, "12 VMs")
            texts = ["".join(text for text, _ in line) for line in lines]
            assert 0 < len(texts) <= count
            assert all(len(text) <= width and (text.isascii() or not is_ascii) for text in texts)
            assert all(text.count("%") + ("W" in text) == text.count("ago") for text in texts if age)
