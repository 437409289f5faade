"""Tests of the film, a self-contained page that replays a simulated run: its narration, data and controls."""

import json
import re
from collections import Counter
from types import SimpleNamespace

import pytest
from chromium import Page
from findings import drawn

from raclette.explorer.film import FilmRecorder, draw_film, film_run
from raclette.explorer.film.film_from_record import _narrate_propagation, scenes_from_record
from raclette.lab.hunt import run_schedule
from raclette.lab.hunt.film import film_finding
from raclette.lab.scenario import open_scenario, read_scenario, resolve, run_seed, to_config
from raclette.primitives.units import SECOND
from raclette.sim.record import NEVER, BlockRecord, RunRecord
from raclette.sim.simulate import Simulation


def film_of(name, changes=None, **words):
    """The film of a scenario, and the digest of the run that it shows."""
    file = open_scenario(name)
    scenario = read_scenario(file, changes)
    recorder, ended = FilmRecorder(), []
    outcome = run_seed(scenario, 1, record=True, log=recorder, after=ended.append)
    words = {"title": scenario.title, **words}
    return film_run(outcome.report, outcome.record, recorder, ended[0] if ended else None, **words), outcome.report[
        "digest"
    ]


def turns(film):
    return [step.text for step in film.steps if step.weight > 1]


def data_of(page):
    return json.loads(re.search(r'<script id="film" type="application/json">(.*?)</script>', page, re.DOTALL)[1])


@pytest.fixture(scope="module")
def crash():
    return film_of("pbft-crash")


@pytest.mark.slow
def test_film_narrates_the_end_of_a_tenure_as_routine():
    film, _ = film_of("pbft-crash", {"faults": [], "workload.count": 25, "workload.rate": 1, "stop.seconds": 30})
    texts = [step.text for step in film.steps]
    assert sum("leaders take turns" in text for text in texts) == 1
    assert not any("times out" in text for text in texts)
    assert not any("leader" in text for text in turns(film))


@pytest.mark.slow
def test_film_narrates_a_leader_crash_in_order(crash):
    film, _ = crash
    assert turns(film) == [
        "Node 2 finalises block 1: it promises never to revert it.",
        "Node 0 loses power.",
        "Node 2 times out and requests another leader.",
        "Node 1 is the new leader: enough others have asked for one.",
        "Node 0 restarts from its disk.",
    ]
    assert any("3 of 4, a quorum" in step.text for step in film.steps)


@pytest.mark.slow
def test_a_film_changes_nothing_in_the_run(crash):
    scenario = read_scenario(open_scenario("pbft-crash"))
    assert Simulation(to_config(resolve(scenario, 1))).run().digest == crash[1]


def test_a_block_of_the_film_says_what_was_paid(crash):
    told = [sentence for contents in crash[0].contents.values() for sentence in contents.told]
    assert len(told) == 6
    assert all(re.fullmatch(r"Account \d+ paid [\d,]+ wei to account \d+", sentence) for sentence in told)


@pytest.mark.slow
def test_film_shows_withheld_blocks_only_at_the_attacker_until_published():
    changes = {"liars[0].confirmations": 2, "stop.blocks": 12, "stop.settle": "1s", "checkers": ["agreement"]}
    film, _ = film_of("nakamoto-majority", changes)
    first = next(text for text in turns(film) if "withholds it" in text)
    hidden = [step for step in film.steps if "withholds it" in step.text]
    shown = [step for step in film.steps if "which it had withheld" in step.text]
    assert first.startswith("Node 0 finds block")
    assert len(hidden) >= len(shown) > 0
    scenes, block = film.scenes, shown[0].block
    assert scenes.known_to(0)[block] < shown[0].time <= min(scenes.known_to(node)[block] for node in range(1, 5))


@pytest.mark.slow
def test_film_shows_a_dag_as_the_resulting_chain():
    """The DAG's vertices are narrated but not drawn as blocks."""
    film, _ = film_of("mysticeti-equivocate", {"workload.count": 4, "stop.seconds": 1})
    blocks = film.scenes.blocks[1:]
    assert [block.parent for block in blocks] == [block.height - 1 for block in blocks]
    assert any("references the proposals that it has seen" in step.text for step in film.steps)


@pytest.mark.slow
def test_film_narrates_an_equivocation_that_was_not_delivered(finding):
    """The hunt generates such runs; in this one the Byzantine node sends over a broken link."""

    def check(replay):
        recorder = FilmRecorder()
        film = film_finding(replay, run_schedule(replay.tactic, replay.schedule, sink=recorder), recorder, "")
        assert any("equivocates: it signs two conflicting messages" in step.text for step in film.steps)

    finding(check, drawn("pbft", tactics=["engines"]))


def test_ten_thousand_nodes_are_shown_by_region_and_none_is_lost():
    """Two blocks of one height spread from two regions, and each node follows the one that it received first."""
    nodes, mine = 10_000, [node % 3 == 0 for node in range(10_000)]
    near, far = (
        [SECOND + 1_000_000 * (1 + node % 90 + 200 * (here is not home)) for node, here in enumerate(mine)]
        for home in (True, False)
    )
    blocks = [
        BlockRecord(
            f"0x{place:064x}", -1 if not place else 0, min(place, 1), place - 1, SECOND * min(place, 1), 0, 0, 1
        )
        for place in range(3)
    ]
    record = RunRecord(
        "nakamoto", 1, nodes, "engine", end=2 * SECOND, blocks=blocks, reached=[[0] * nodes, near, far],
        regions=["europe" if here else "japan" for here in mine], honest=[True] * nodes, power=[1] * nodes,
    )  # fmt: skip
    scenes = scenes_from_record(record)
    assert [(actor.name, actor.size) for actor in scenes.actors] == [
        ("Europe", sum(mine)),
        ("Japan", nodes - sum(mine)),
    ]
    assert all(sum(count for _, count in stand.counts) == scenes.actors[stand.actor].size for stand in scenes.heads)
    last = {stand.actor: Counter(dict(stand.counts)) for stand in scenes.heads}
    assert last == {0: {1: sum(mine)}, 1: {2: nodes - sum(mine)}}


def test_film_of_a_mining_race_shows_the_attacker_on_its_withheld_block():
    film, _ = film_of("selfish-race", {"attacker.blocks": 40, "checkers": ["common-prefix"]})
    hidden = next(step for step in film.steps if "withholds it" in step.text)
    stands = [stand for stand in film.scenes.heads if stand.time == hidden.time]
    assert [(stand.actor, stand.block) for stand in stands] == [(0, hidden.block)]


def test_film_keeps_block_messages_when_it_drops_excess_messages(crash, monkeypatch):
    film, _ = crash
    monkeypatch.setattr("raclette.explorer.film.page.HEARD_MAX", 60)
    data = data_of(draw_film(film))
    kept = [(role, len(heard) // 2 + len(lost)) for _, _, role, _, heard, lost, *_ in data["said"]]
    assert sum(count for _, count in kept) <= 60
    assert data["missed"] > 0
    proposals = [said for said in film.scenes.said if said.kind == "pre-prepare"]
    assert sum(1 for role, _ in kept if data["roles"][role]["name"] == "new block") >= len(proposals)


def test_film_escapes_user_text_in_the_page_and_its_data():
    title = "</script><script>alert('x')</script><!--"
    film, _ = film_of("selfish-race", {"attacker.blocks": 200, "checkers": ["common-prefix"]}, title=title, intro=title)
    page = draw_film(film)
    assert page.count("<script") == 3
    assert "alert('x')" not in page
    film.steps[0] = film.steps[0]._replace(text=title)
    assert data_of(draw_film(film))["steps"][0][1] == title


def test_without_scripts_the_page_has_the_turning_points_and_a_picture(crash):
    page = draw_film(crash[0])
    for text in turns(crash[0]):
        assert text in page
    assert "<svg" in page
    assert not re.search(r"""(?:src|href)=["'](?!data:|#)""", page), "it would load something from elsewhere"


@pytest.mark.slow
def test_film_responds_to_keys_and_clicks(crash, tmp_path):
    (tmp_path / "run.html").write_text(draw_film(crash[0]))
    page = Page(tmp_path / "profile")
    try:
        # With reduced motion, the page jumps straight to each turning point.
        page.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-reduced-motion", "value": "reduce"}])
        page.open((tmp_path / "run.html").as_uri())
        told = "document.getElementById('now').textContent"
        for text in turns(crash[0]):
            page.press("n")
            assert page.ask(told) == text
        page.press("ArrowLeft")
        assert page.ask(told) != text
        page.ask("choose(1, 2)")
        assert page.ask("document.querySelectorAll('#trees > :not([hidden])').length") == 2
        page.ask("document.querySelector('#trees g[aria-label^=\"Block 1 \"]').dispatchEvent(new Event('click'))")
        assert "committed to it: a quorum" in page.ask("document.getElementById('block').textContent")
        assert page.errors == []
    finally:
        page.close()


def test_film_without_attack_or_violation_opens_at_the_start(crash):
    assert data_of(draw_film(crash[0]))["opening"] == 0


# The elements of a selector that lie wholly on the first screen, above the bar of controls.
ON_SCREEN = """[...document.querySelectorAll(%r)].filter(each => {
  const {top, bottom, left, right, height} = each.getBoundingClientRect();
  return height && top >= 0 && left >= 0 && right <= innerWidth && bottom <= $("controls").getBoundingClientRect().top;
}).map(each => each.getAttribute("aria-label") || each.textContent)"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "changes", "event", "trees"),
    [
        pytest.param("nakamoto-selfish", {}, "publishes blocks", 2, marks=pytest.mark.long),
        pytest.param("nakamoto-majority", {}, "Double spend", 2, marks=pytest.mark.long),
        ("selfish-race", {"attacker.blocks": 100}, "publishes blocks", 2),
        pytest.param(
            "pbft-equivocate", {"workload.count": 8, "stop.seconds": 2}, "equivocates", 1, marks=pytest.mark.long
        ),
    ],
)
def test_film_shows_the_attack_on_the_first_screen(name, changes, event, trees, tmp_path):
    film, _ = film_of(name, changes, intro="An introduction that takes two lines. " * 6)
    (tmp_path / "run.html").write_text(draw_film(film))
    page = Page(tmp_path / "profile")
    try:
        page.emulate(1366, height=768)
        page.open((tmp_path / "run.html").as_uri())
        assert event in page.ask(ON_SCREEN % "#now")[0]
        assert len(page.ask(ON_SCREEN % "#trees svg, #map")) == trees + 1
        assert page.ask(ON_SCREEN % "#trees .byzantine")
        heights = Counter(label.split()[1] for label in page.ask(ON_SCREEN % f"#trees > :nth-child({trees}) g"))
        assert max(heights.values()) >= 2, "no fork is in view"
        assert page.violations() == []
        page.emulate(390, "dark")
        page.open((tmp_path / "run.html").as_uri())
        assert (page.cut_off(), page.violations()) == ([], [])
        page.ask("$('rewind').click()")
        assert "start from the genesis block" in page.ask("$('now').textContent")
        assert page.errors == []
    finally:
        page.close()


@pytest.mark.slow
def test_film_counts_the_votes_of_each_view_apart(tmp_path):
    """Two replicas commit in view 0, and all in view 1."""
    (tmp_path / "views.toml").write_text(
        'nodes = 4\nprotocol = {name = "pbft", view_timeout_ms = 100}\n'
        'network = {model = "constant", latency = "10ms"}\nworkload.count = 1\nstop.seconds = 3\n'
        'faults = [{kind = "partition", at = "1005ms", for = "100ms", groups = [[1, 2], [0, 3]], one_way = true}]\n'
    )
    texts = [step.text for step in film_of(str(tmp_path / "views.toml"))[0].steps]
    counts = [int(found[1]) for text in texts if (found := re.search(r"commit.*: (\d) of 4", text))]
    assert counts == [1, 2, 1, 2, 3, 4]
    assert any(text.startswith("The network is partitioned in one direction:") for text in texts)


@pytest.mark.parametrize(
    ("reached", "times"), [([1, NEVER, NEVER, NEVER], []), ([1, 2, 3, NEVER], [3]), ([1, 2, 3, 4], [3, 4])]
)
def test_film_counts_half_of_the_network_among_all_nodes(reached, times):
    record = SimpleNamespace(nodes=4, blocks=[SimpleNamespace(height=1, born=0)], reached=[reached])
    assert [step.time for step in _narrate_propagation(record, 0, has_finality=False)] == times
