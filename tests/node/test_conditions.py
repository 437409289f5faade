"""Tests of a node's health rules: each condition starts and ends when it should, without flapping."""

from dataclasses import replace

import pytest

from raclette.node.health.condition_rules import RULES
from raclette.node.health.conditions import Conditions, Facts, Fork
from raclette.primitives.units import MEBIBYTE, SECOND

GIBIBYTE = 1024 * MEBIBYTE
IDS = tuple(bytes([number]) * 32 for number in range(1, 5))
HEALTHY = Facts(
    now=1_700_000_000 * SECOND,
    height=100,
    highest=100,
    heard=True,
    peers=3,
    peers_expected=3,
    linked=frozenset(IDS[1:]),
    disk_free=50 * GIBIBYTE,
    disk_size=100 * GIBIBYTE,
)


# One of four validators.
VOTER = replace(HEALTHY, voters=IDS, has_vote=True, wants_vote=True, reach=4, quorum=3)


class Life:
    """A series of facts that is evaluated once a second."""

    def __init__(self, first: Facts = HEALTHY) -> None:
        self.facts = first
        self.conditions = Conditions(RULES)
        self.said: list[str] = []
        self.wait(0)

    def wait(self, seconds: int, **changes: object) -> Life:
        """Apply `changes` to the facts and let `seconds` pass."""
        self.facts = replace(self.facts, **changes)  # type: ignore[arg-type]  # names and values of Facts
        for _ in range(max(1, seconds)):
            self.facts = replace(self.facts, now=self.facts.now + (SECOND if seconds else 0))
            for condition, ended in self.conditions.look(self.facts):
                self.said.append(("-" if ended else "+") + condition.name)
        return self

    @property
    def word(self) -> str:
        return self.conditions.word


def test_idle_chain_is_healthy() -> None:
    life = Life().wait(3_600)
    assert (life.word, life.said, life.conditions.is_ready) == ("level", [], True)


def test_node_is_isolated_until_a_peer_connects() -> None:
    life = Life().wait(5, peers=0)
    assert life.word == "level"
    life.wait(10, refusals=("refused-banned",))
    assert life.word == "isolated"
    assert life.conditions.standing[0].detail == "this node has no link to any of 3 peers: refused-banned"
    assert not life.conditions.is_ready
    life.wait(1, peers=1)
    assert (life.word, life.said) == ("level", ["+isolated", "-isolated"])


def test_node_that_expects_no_peers_is_not_isolated() -> None:
    assert Life(replace(HEALTHY, peers=0, peers_expected=0, heard=False)).wait(60).word == "level"


def test_behind_reports_the_gap_until_the_node_has_caught_up() -> None:
    life = Life().wait(5, highest=855)
    assert life.conditions.standing[0].detail == "this node is 755 blocks behind: at block 100 of 855"
    assert not life.conditions.is_ready
    life.wait(60, height=850)
    assert life.word == "behind"
    life.wait(5, height=854)
    assert (life.word, life.said) == ("level", ["+behind", "-behind"])


def test_restarted_node_is_behind_from_the_first_check() -> None:
    life = Life(replace(HEALTHY, highest=900))
    assert (life.word, life.conditions.is_ready) == ("behind", False)


def test_isolated_validator_reports_neither_missing_links_nor_no_quorum() -> None:
    life = Life(VOTER).wait(60, peers=0, reach=1, unlinked=IDS[1:])
    assert life.said == ["+isolated"]


def test_brief_lag_is_not_reported() -> None:
    life = Life()
    for second in range(60):
        life.wait(1, highest=life.facts.highest + 20 * (second % 2), height=life.facts.highest)
    assert life.said == []


def test_health_state_is_the_most_severe_active_condition() -> None:
    life = Life().wait(20, highest=900).wait(20, peers=0)
    assert [condition.name for condition in life.conditions.standing] == ["isolated", "behind"]
    assert life.word == "isolated"


def test_initial_sync_is_joining_and_later_lag_is_behind() -> None:
    life = Life(replace(HEALTHY, height=0, highest=0, heard=False))
    assert (life.word, life.conditions.is_ready) == ("joining", False)
    life.wait(5, heard=True, highest=5_000)
    assert life.conditions.standing[0].detail == "this node is 5,000 blocks behind: at block 0 of 5,000"
    life.wait(1, height=4_999)
    assert (life.word, life.conditions.is_ready) == ("level", True)
    life.wait(5, highest=6_000)
    assert (life.word, life.said) == ("behind", ["+joining", "-joining", "+behind"])


@pytest.mark.parametrize(
    ("refusal", "word", "detail"),
    [
        ("refused-wrong-genesis: theirs is 9f30, ours 16b6", "wrong-genesis", "theirs is 9f30, ours 16b6"),
        ("wrong-chain: they are on chain 7, we on 1", "wrong-genesis", "they are on chain 7, we on 1"),
        ("refused-wrong-version: they speak 2, we 1", "other-version", "they speak 2, we 1"),
    ],
)
def test_incompatible_node_reports_the_mismatch_instead_of_isolated(refusal: str, word: str, detail: str) -> None:
    life = Life().wait(15, peers=0, refusals=("no answer", refusal))
    assert [(condition.name, condition.detail) for condition in life.conditions.standing] == [(word, detail)]
    life.wait(1, peers=1)
    assert life.said == [f"+{word}", f"-{word}"]


def test_one_validator_less_is_a_missing_link_and_two_are_no_quorum() -> None:
    life = Life(VOTER).wait(15, peers=2, reach=3, unlinked=IDS[3:], names={IDS[3]: "node-3"})
    assert (life.word, life.conditions.is_ready) == ("missing-links", True)
    assert life.conditions.standing[0].detail == "this node has no link to 1 of 3 other validators: node-3"
    life.wait(6, peers=1, reach=2, unlinked=IDS[2:])
    assert (life.word, life.conditions.is_ready) == ("no-quorum", True)
    detail = "a block needs 3 votes, but this node can reach only 2; missing: 0303030303030303, node-3"
    assert life.conditions.standing[0].detail == detail
    life.wait(1, peers=3, reach=4, unlinked=())
    assert life.said == ["+missing-links", "+no-quorum", "-no-quorum", "-missing-links"]


def test_short_restart_of_a_validator_is_not_reported() -> None:
    assert Life(VOTER).wait(9, peers=2, reach=3, unlinked=IDS[3:]).wait(5, peers=3, reach=4, unlinked=()).said == []


def test_work_that_waits_while_nothing_becomes_final_is_no_quorum_for_observers_too() -> None:
    life = Life(replace(HEALTHY, voters=IDS, final=100)).wait(29, waits=True)
    assert life.word == "level"
    life.wait(10)
    assert life.word == "no-quorum"
    life.wait(1, final=101)
    assert life.said == ["+no-quorum", "-no-quorum"]


def test_node_that_is_behind_does_not_report_no_quorum() -> None:
    """The other nodes make progress; only this one finalises nothing."""
    life = Life(replace(HEALTHY, voters=IDS, final=100)).wait(90, waits=True, highest=5_000)
    assert life.said == ["+behind"]


def test_a_node_set_to_vote_without_a_vote_is_told_so() -> None:
    life = Life(replace(VOTER, has_vote=False, reach=0, quorum=0)).wait(5)
    assert (life.word, life.conditions.is_ready) == ("not-voting", True)
    assert "not among the 4 that may vote" in life.conditions.standing[0].detail
    life.wait(1, has_vote=True)
    assert life.said == ["+not-voting", "-not-voting"]


@pytest.mark.parametrize("pause", [1, 20])
def test_a_validator_whose_votes_do_not_come_is_not_voting_however_slow_the_chain(pause: int) -> None:
    life = Life(replace(VOTER, final=100))
    for number in range(101, 114):
        life.wait(pause, final=number)
    assert life.conditions.standing[0].detail == "13 blocks became final without its vote"
    life.wait(1, final=115, votes_cast=4)
    assert life.said == ["+not-voting", "-not-voting"]


@pytest.mark.slow
def test_validator_alone_in_a_view_change_is_not_voting_after_an_hour() -> None:
    """It left the view while it was cut off; the other validators keep their leader."""
    life = Life(replace(VOTER, final=100, stands_aside=True))
    for minute in range(70):
        life.wait(60, final=101 + minute)
        assert life.word == ("level" if minute < 60 else "not-voting")
    assert life.conditions.standing[0].detail.endswith("and votes again when they change leaders")


def test_blocks_that_were_fetched_need_no_vote() -> None:
    """The validator was cut off and has caught up; the chain has been idle since."""
    life = Life(replace(VOTER, final=100)).wait(20, peers=0)
    life.wait(1, peers=3, highest=150).wait(1, height=130, final=130).wait(600, height=150, final=150)
    assert life.said == ["+isolated", "-isolated"]


def test_sole_validator_is_healthy_without_peers() -> None:
    """An unreachable tracker or observer does not matter: this node alone extends the chain."""
    alone = replace(VOTER, voters=IDS[:1], reach=1, quorum=1, peers=0, peers_expected=1, heard=False)
    assert Life(alone).wait(60).said == []


@pytest.mark.slow
def test_new_key_that_replaces_a_validator_key_is_reported_until_it_can_vote() -> None:
    life = Life(replace(VOTER, has_vote=False, former_id=IDS[0])).wait(3_600)
    assert life.word == "new-key"
    assert life.conditions.standing[0].detail.endswith("the new key cannot vote in its place")
    life.wait(1, has_vote=True)
    assert life.word == "level"


def test_a_new_key_without_consequence_is_told_for_a_while() -> None:
    life = Life(replace(HEALTHY, former_id=IDS[0])).wait(60)
    assert life.word == "new-key"
    assert life.wait(600).said == ["+new-key", "-new-key"]


def test_a_database_that_is_shorter_than_it_was_says_so_until_it_has_caught_up() -> None:
    life = Life(replace(HEALTHY, height=0, height_before=100))
    assert life.word == "lost-blocks"
    assert life.conditions.standing[0].detail == "the database has lost blocks: it ends at block 0, but had block 100"
    life.wait(1, height=100)
    assert "-lost-blocks" in life.said


def test_clock_off_is_reported_only_for_a_large_offset() -> None:
    life = Life().wait(60, clock_offset=-4 * SECOND)
    assert life.word == "level"
    life.wait(15, clock_offset=-600 * SECOND)
    assert life.conditions.standing[0].detail == "this machine's clock is 600 s behind its peers'"
    life.wait(15, clock_offset=SECOND)
    assert life.said == ["+clock-off", "-clock-off"]


def test_head_in_the_future_is_reported_unless_only_this_clock_is_behind() -> None:
    days = 2 * 24 * 3600 * SECOND
    assert Life(VOTER).wait(15, head_lead=-200 * days).wait(15, head_lead=20 * SECOND).said == []
    (ahead,) = Life(VOTER).wait(15, head_lead=days).conditions.standing
    assert ahead.detail.endswith("is dated in the future, by 48 h 0 min")
    assert "restore an earlier backup" in ahead.helps
    (behind,) = Life(VOTER).wait(15, head_lead=days, clock_offset=-days).conditions.standing
    assert "NTP" in behind.helps


def test_duplicate_key_is_reported_until_a_minute_after_it_was_last_seen() -> None:
    life = Life(VOTER).wait(1, twins=1)
    assert (life.word, life.conditions.is_ready) == ("twin", True)
    assert life.wait(60).word == "twin"
    assert life.wait(60).said == ["+twin", "-twin"]


def test_no_tracker_has_the_lowest_severity() -> None:
    life = Life(VOTER).wait(40, tracker="connection refused").wait(15, unlinked=IDS[3:], reach=3)
    assert [condition.name for condition in life.conditions.standing] == ["missing-links", "no-tracker"]
    assert life.conditions.standing[1].detail == "this node is not registered with the tracker: connection refused"
    life.wait(1, tracker=None, unlinked=(), reach=4)
    assert life.said == ["+no-tracker", "+missing-links", "-missing-links", "-no-tracker"]


def test_a_disk_is_low_before_it_is_full() -> None:
    life = Life().wait(1, disk_free=900 * MEBIBYTE)
    assert (life.word, life.conditions.is_ready) == ("disk-low", True)
    assert life.conditions.standing[0].detail == "the disk has only 900 MiB free"
    life.wait(1, disk_free=1_030 * MEBIBYTE)
    assert life.word == "disk-low"
    life.wait(1, disk_free=2 * GIBIBYTE)
    assert (life.word, life.said) == ("level", ["+disk-low", "-disk-low"])


def test_a_small_disk_is_not_low_because_it_is_small() -> None:
    life = Life(replace(HEALTHY, disk_free=60 * MEBIBYTE, disk_size=64 * MEBIBYTE))
    assert life.word == "level"
    assert life.wait(1, disk_free=12 * MEBIBYTE).word == "disk-low"


def test_stalled_event_loop_is_slow_until_the_stall_leaves_the_window() -> None:
    life = Life().wait(1, stood_still=16 * SECOND)
    assert life.word == "slow"
    assert life.conditions.standing[0].detail == "this node was unresponsive for 16 of the last 30 s"
    life.wait(1, stood_still=60 * SECOND)
    assert life.conditions.standing[0].detail == "this node was unresponsive for 30 of the last 30 s"
    life.wait(40)
    assert (life.word, life.said) == ("level", ["+slow", "-slow"])


def test_suspend_does_not_count_towards_the_duration_of_a_condition() -> None:
    """A fact that holds just before and just after a suspend has not held for the hour between."""
    life = Life().wait(1, peers=0)
    life.facts = replace(life.facts, now=life.facts.now + 3_600 * SECOND)
    assert life.wait(1).said == []


def test_node_is_not_ready_before_the_first_check() -> None:
    conditions = Conditions(RULES)
    assert (conditions.word, conditions.is_ready) == ("joining", False)


def test_no_quorum_advises_to_help_the_miners_where_they_are_too_slow() -> None:
    life = Life(VOTER).wait(60, waits=True, mines_slowly=True)
    (condition,) = life.conditions.standing
    assert condition.name == "no-quorum"
    assert condition.helps.startswith("The miners are slower than genesis expects")
    life.wait(10, reach=2)
    assert life.conditions.standing[0].helps.startswith("Start the validators")


def test_node_with_a_final_block_beside_the_proved_chain_is_forked_not_behind() -> None:
    life = Life().wait(20, is_forked=True, highest=200)
    assert (life.word, life.conditions.is_ready) == ("forked", False)


def test_contradicted_node_is_forked_also_without_links() -> None:
    life = Life().wait(20, fork=Fork(2, (b"\xab" * 32,), prevails=True))
    assert (life.conditions.is_ready, [one.name for one in life.conditions.standing]) == (False, ["forked"])
    assert [one.name for one in life.wait(20, peers=0).conditions.standing] == ["forked", "isolated"]


def test_node_names_a_forked_peer_and_stays_ready() -> None:
    life = Life().wait(20, fork=Fork(2, (b"\xab" * 32,), prevails=False))
    assert (life.word, life.conditions.is_ready) == ("forked-peer", True)
    assert life.conditions.standing[0].detail.endswith(
        "from block 2 on, these peers have different final blocks: abababababababab"
    )


def test_not_voting_advises_to_enroll_where_stake_votes() -> None:
    life = Life(replace(VOTER, has_vote=False, reach=0, quorum=0, draws=True)).wait(5)
    assert life.conditions.standing[0].helps.startswith(
        "To let this node vote with an account's stake, run `raclette node enroll"
    )


FOLLOWER = replace(HEALTHY, voters=IDS, linked=frozenset())


@pytest.mark.parametrize("due", ["is_block_due", "waits"])
def test_follower_without_a_validator_is_isolated_while_a_block_is_overdue(due: str) -> None:
    life = Life(FOLLOWER).wait(600).wait(15, **{due: True})
    assert life.said == []
    life.wait(10)
    assert (life.word, life.conditions.is_ready) == ("isolated", False)
    for height in range(101, 110):  # another follower relays blocks
        life.wait(5, height=height, final=height, highest=height)
    assert life.said == ["+isolated", "-isolated"]


@pytest.mark.parametrize("contact", [{"linked": frozenset(IDS[:1])}, {"has_seat": True}, {"voters": ()}])
def test_overdue_block_isolates_only_a_follower_without_a_validator(contact: dict) -> None:
    assert Life(FOLLOWER).wait(60, is_block_due=True, **contact).conditions.is_ready


def test_overdue_empty_block_is_no_quorum_with_all_links_up() -> None:
    (condition,) = Life(VOTER).wait(40, is_block_due=True).conditions.standing
    assert condition.detail == "an empty block is due, and no block has become final for 40 s"
    assert condition.helps.startswith("All validators are linked")


def test_replaced_node_reports_no_stall_and_advises_for_a_missing_successor() -> None:
    (condition,) = Life().wait(60, is_replaced=True, is_block_due=True, peers=0).conditions.standing
    assert "`raclette db mark-lost data`" in condition.helps


def test_lost_record_advises_to_stop_a_folder_that_a_move_left_behind() -> None:
    (rule,) = (rule for rule in RULES if rule.name == "lost-record")
    assert "stop this copy" in rule.helps
