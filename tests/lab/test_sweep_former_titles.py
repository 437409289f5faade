"""Tests that sweep folders of library scenarios resume although the titles were reworded."""

from raclette.lab.scenario import open_scenario
from raclette.lab.sweep.plan import make_plan


def test_plan_hashes_a_library_scenario_with_its_former_title():
    raw = dict(open_scenario("pbft-crash").raw)
    titles = (raw["title"], "The leader loses power, and the others go on", "My own")
    today, former, other = (make_plan({"scenario": raw | {"title": title}}, [], [1], "").name for title in titles)
    assert today == former != other
