"""Probabilities and weights of the search for violations of *lemmas*, the checked steps of a protocol's safety proof.

They decide how soon the search finds a bug, but not what counts as one. Another value, or another order within a table,
changes the run of a seed. Stored replays do not depend on them.

The search tries to make one honest replica take a wrong step, such as voting against its lock:

1. A *walk* runs a committee, delivers its messages in batches, and holds some back to reach unusual states. It *stalls*
   when only those delayed messages are left.
2. Along the way, a *probe* copies one replica, the *victim*, and gives it an *opening* event and perhaps further
   actions. States are grouped into *cases*, and a case gets fewer probes with each visit.
3. The opening is mostly a *lie*: a message forged by a Byzantine replica (*liar*). The forger builds a plausible
   message field by field, and may then add *flaws*, each of which makes one value wrong.
4. Some lies propose a *target*, or forbidden block: one for which the victim's vote would break a lemma. The target's
   *subject* is the block that the proposal's justification should name.

Terms for messages:

- A *word* is a signed message: a leader's proposal, a vote, or a *report* (any other, such as a view change).
- A *kind* is a message class, and a *phase* all words of one kind and round. *First votes* are the protocol's first
  kind of vote, such as PBFT's prepare; *later votes* are the other kinds.
- A *scalar* field is a number, hash or header. The other fields are *proofs*, such as a quorum (votes for one value) or
  a *certificate* (a tuple of words of one phase, whose content may differ). *Seats* are voting weight.
- The words with the *lowest numbers* have the least sum of integer fields. Among view changes, these mostly report an
  old lock or none, which restricts the next proposal least.
"""

from collections.abc import Mapping
from typing import Literal, NamedTuple

# The links on which the messages of a phase are delayed: those to all replicas, to all but one, to a random subset,
# from one sender, or links that are drawn one by one.
Cut = Literal["to_all", "to_most", "to_some", "from_one", "links"]
# What a probe does to its victim. "deliver" hands it honest messages that are in flight. "certificate" forges a
# certificate, and sends its words one by one.
Action = Literal["deliver", "timer", "restart", "lie", "certificate"]


class Odds(NamedTuple):
    """The probabilities and weights of the search, by the module that uses them.

    A field named `_percent` is the probability of the event that its comment states. A mapping gives each outcome its
    weight, and a tuple has equally likely outcomes. In a field named `_percents`, the outcomes are probabilities:
    `restart_percents = {0: 3, 6: 1}` means a chance of 0 % in three walks out of four, and of 6 % in the fourth.
    """

    # --- draw: the committee of a walk ---

    # Replicas added to the smallest committee that tolerates a liar. Quorum formulas differ most with two extra
    # replicas, and three may allow a second liar.
    extra_replicas: Mapping[int, int] = {0: 18, 1: 1, 2: 4, 3: 1}
    # One replica has several seats, and the others one each.
    unequal_seats_percent: int = 25

    # --- walk: its `FaultProfile`, drawn once ---

    # The walk's length: first the rounds without faults, then those with faults.
    fault_free_rounds: Mapping[int, int] = {0: 3, 1: 2, 2: 1, 3: 1}
    faulty_rounds: tuple[int, ...] = (3, 4, 5, 6)
    # A contended walk delays mainly votes, so that its rounds leave quorums behind, but no decision.
    contended_percent: int = 60
    # Its probabilities of delaying a phase, by the kind of word.
    contended_proposal_percents: tuple[int, ...] = (0, 10, 40)
    contended_first_vote_percents: tuple[int, ...] = (60, 85)
    contended_later_vote_percent: int = 90
    contended_report_percent: int = 15
    # Any other walk delays all votes at one rate, and proposals and reports at that rate over the divisor.
    vote_delay_percents: tuple[int, ...] = (25, 45, 70)
    other_delay_divisor: int = 2
    # For each replica and batch of messages: its timer fires, it restarts, or it gets delayed messages.
    timer_percents: Mapping[int, int] = {0: 2, 3: 1, 12: 1}
    restart_percents: Mapping[int, int] = {0: 3, 6: 1}
    release_percents: Mapping[int, int] = {0: 2, 15: 1}
    # A lie that a victim's copy *accepted* (it sent or stored something) is also sent in the walk itself.
    kept_lie_percents: Mapping[int, int] = {0: 2, 20: 1, 50: 1}

    # --- walk: the network ---

    # Which links are affected if a phase is delayed, by its kind of word.
    proposal_cuts: Mapping[Cut, int] = {"to_all": 1, "to_most": 1, "to_some": 3}
    first_vote_cuts: Mapping[Cut, int] = {"to_all": 6, "to_most": 4, "to_some": 4, "from_one": 1, "links": 1}
    later_vote_cuts: Mapping[Cut, int] = {"to_all": 12, "to_most": 2, "to_some": 1, "links": 1}
    report_cuts: Mapping[Cut, int] = {"to_most": 1, "to_some": 1, "from_one": 3, "links": 1}
    # Under the cut "links", a given link is delayed.
    cut_link_percent: int = 30
    # At a round's first stall, the next leader proposes before a quorum has timed out.
    early_proposal_percent: int = 40
    # Otherwise each replica's timer fires with this probability at that stall.
    stall_timer_percents: tuple[int, ...] = (45, 60, 80, 100)

    # --- walk and targets: the number of probes at the first visit of a case ---

    # Probes before a leader's word arrives: for each possible flaw of that word, and at most.
    leader_probes_per_flaw: int = 2
    leader_probes_max: int = 10
    # Probes of a random replica, at the start of a phase and within one.
    new_phase_probes: int = 5
    same_phase_probes: int = 1
    # These probes forge messages for that replica's next round instead of its current one.
    next_round_percent: int = 35
    # That replica also gets proposals of forbidden blocks, perhaps before an honest leader could propose.
    also_targets_percent: int = 10
    # A target's weight. Its height is usual if its parent is final, or if the protocol builds on blocks that are not.
    usual_height_weight: int = 12
    unusual_height_weight: int = 1
    # A factor on that weight, by whether the subject is certified (has a quorum of votes, or is the last final block).
    certified_factor: int = 3
    uncertified_factor: int = 2
    # A target gets weight * min(possible flaws of its proposal, target_flaws_max) // target_divisor probes.
    target_flaws_max: int = 8
    target_divisor: int = 9
    # Cases differ in the rounds and quorums since the last final block, up to these numbers.
    case_rounds_max: int = 4
    case_quorums_max: int = 3

    # --- prober: the actions ---

    # Before all its probes, a victim in an earlier round gets a chance to catch up.
    catch_up_percent: int = 60
    catch_up_actions: Mapping[Action, int] = {"deliver": 2, "timer": 1}
    # Then any victim may get one more action.
    setup_percent: int = 30
    setup_actions: Mapping[Action, int] = {"restart": 3, "timer": 1, "deliver": 2}
    # A probe opens with a lie, if there are liars and the walk has not asked for a particular kind of lie.
    opening_lie_percent: int = 65
    # A probe without an opening lie begins with a delivery, a restart and a timer, to test what the victim has stored.
    durability_percent: int = 45
    # A probe continues after its opening. An ignored vote may still count once other votes arrive, whereas a refused
    # proposal mostly stays refused.
    after_accepted_lie_percent: int = 45
    after_ignored_vote_percent: int = 50
    after_ignored_other_percent: int = 12
    after_durability_percent: int = 40
    # It continues after a further action, by whether the victim has sent anything.
    after_answer_percent: int = 65
    after_silence_percent: int = 40
    # The next action of a probe that continues, by whether the committee has liars.
    actions_with_liars: Mapping[Action, int] = {"deliver": 4, "timer": 2, "restart": 1, "lie": 4, "certificate": 3}
    actions_without_liars: Mapping[Action, int] = {"deliver": 4, "timer": 2, "restart": 1}
    # A delivery has only the messages of one phase.
    one_phase_percent: int = 65
    # The first word of the action "certificate" has a flaw.
    flawed_certificate_percent: int = 40

    # --- prober and targets: the lies ---

    # Weights for a lie's kind. For a kind that only leaders send, the weight depends on whether the leader is a liar.
    # For any other kind it is the number of possible flaws, up to a limit.
    lying_leader_kind_weight: int = 7
    honest_leader_kind_weight: int = 1
    other_kind_weight_max: int = 6
    # The round of a lie that is not a leader's word, relative to the probe's round.
    round_offsets: Mapping[int, int] = {0: 10, 1: 3, -1: 2, 2: 1}
    # A lie, or the proposal of a forbidden block, starts from a known message instead of a new one.
    copied_lie_percent: int = 40
    copied_proposal_percent: int = 20
    # The number of flaws added to a copied lie, to a new lie, and to the proposal of a target.
    copied_lie_flaws: Mapping[int, int] = {0: 1, 1: 7, 2: 3}
    new_lie_flaws: Mapping[int, int] = {0: 4, 1: 7, 2: 1}
    proposal_flaws: Mapping[int, int] = {0: 4, 1: 7, 2: 1}

    # --- forger: the value of a field ---

    # An optional field is None.
    absent_percent: int = 25
    # A number is near the round, the previous round, a possible height, or far above the round.
    numbers: Mapping[str, int] = {"near": 3, "previous": 3, "height": 2, "far": 1}
    # What "near" and "far" add to the message's round.
    near_offsets: tuple[int, ...] = (-3, -2, -1, 0, 1)
    far_offset: int = 999
    # A header or hash is that of a proposed block instead of a new one.
    known_header_percent: int = 20
    known_hash_percent: int = 80
    # A hash or quorum names the subject, while a target's proposal is forged.
    subject_hash_percent: int = 70
    subject_quorum_percent: int = 70
    # An optional quorum is None if no quorum for the subject is known.
    absent_quorum_percent: int = 35
    # A nested message is of the latest round that has its kind.
    latest_nested_percent: int = 50
    # It is one that a replica has sent.
    known_nested_percent: int = 40
    # A Boolean field is True.
    true_percent: int = 50
    # A tuple field is empty; if it is not, its items are shuffled.
    empty_tuple_percent: int = 8
    shuffled_tuple_percent: int = 50
    # The length of a tuple that is no certificate.
    tuple_lengths: tuple[int, ...] = (1, 2, 3)

    # --- forger: the words of a certificate ---

    # The certificate is of the latest round that has such words.
    latest_certificate_percent: int = 70
    # It prefers honest words whose authors have the fewest seats.
    fewest_seats_percent: int = 60
    # It prefers those with the lowest numbers; the second value applies while a target's proposal is forged.
    lowest_words_percent: int = 20
    lowest_words_with_subject_percent: int = 50
    # Failing that, it prefers words with the same content as the first honest one.
    equal_words_percent: int = 50
    # The liars sign an honest word's content instead of their own.
    echo_percent: int = 30
    # Honest words are added to the liars' until the certificate has this many seats; f is the tolerated faulty seats.
    certificate_seats: Mapping[str, int] = {"quorum": 6, "all": 1, "2f+1": 2}

    # --- flaws ---

    # The flaw is in a word's round.
    wrong_round_percent: int = 4
    wrong_round_offsets: tuple[int, ...] = (-2, -1, 1)
    # After a flaw in a scalar or in a proof, the scalar fields declared after it are drawn again to suit the new value.
    refit_after_scalar_percent: int = 25
    refit_after_proof_percent: int = 50
    # A nested message or tuple gets the flaw inside it, instead of being replaced.
    inside_message_percent: int = 85
    inside_tuple_percent: int = 90
    # A number or hash becomes zero, which protocols treat as a special case.
    zero_percent: int = 30
    # An old certificate gets a new first word, since a receiver may check only the first word's round.
    new_first_word_percent: int = 20
    # The weight of shortening a tuple. The weight of changing an item instead is its number of possible flaws.
    shorten_weight: int = 4
    # The changed item is one that a liar has signed.
    own_item_percent: int = 85
    # A shortened tuple keeps the items with the lowest numbers.
    keep_lowest_percent: int = 60
    # What restores a shortened tuple's length: nothing, copies of the kept items, or other authors' words.
    paddings: Mapping[str, int] = {"none": 3, "repeated": 3, "unrelated": 4}
    # Unrelated padding has each author's word with the lowest numbers.
    lowest_padding_percent: int = 50

    # --- knowledge, shapes and sampler ---

    # The forger fills a scalar from an *origin*, a guessed rule such as "the enclosed quorum's round, plus one". An
    # origin weighs 1 + (scale * share) ** exponent, where share is the fraction of its guesses that matched honest
    # messages. So a high exponent favours the best rule.
    origin_scale: int = 20
    origin_exponent: int = 6
    # The number of *possible flaws* is an estimate: 1 for a plain value, 1 plus those of its fields for a message, and
    # this number plus those of one item for a tuple.
    tuple_flaws: int = 3
    # Known blocks and messages are drawn from the latest n. These are the choices for n; None means all.
    recent_windows: tuple[int | None, ...] = (1, 2, 3, None)


ODDS = Odds()
