"""Planted bugs of secret elections: each changes one expression of a function, and a named test must then fail."""

import inspect
import textwrap
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from types import CodeType
from typing import Any

import pytest
import test_belenios as crypto
import test_secret_ballots as chain
import test_secret_censoring as network
import test_secret_clients as clients

from raclette.ledgers.poll import Poll
from raclette.ledgers.poll.belenios import ballots, ceremony, group, proofs, tally
from raclette.ledgers.poll.secret import claims, execution, records, rules
from raclette.node.pool.transaction_relay import TransactionRelay
from raclette.primitives.errors import Refused
from raclette.wallet.rpc_errors import RpcError
from raclette.wallet.secret_elections import board, session, trustee, verification

FIELDS = crypto.test_ballot_with_any_changed_field_is_refused
VALUES = crypto.test_ballot_with_forbidden_values_is_refused
IDENTITY = crypto.test_identity_is_refused_as_credential_and_ciphertext_but_not_as_their_sum
MESSAGES = crypto.test_ceremony_message_with_any_changed_field_is_refused
FACTORS = crypto.test_decryption_with_any_changed_field_is_refused
COPY = partial(chain.test_copied_ballot_is_refused, "poll")
REPLAY = partial(chain.test_holder_of_the_link_cannot_replay_or_overwrite_a_ballot, "poll")
LINKS = partial(chain.test_replaced_and_late_links_leave_a_trace, "poll")
ROUNDS = partial(chain.test_ceremony_needs_every_trustee_and_can_restart_until_it_ends, "poll")
TRUSTEES = partial(chain.test_missing_or_lying_trustee_cannot_change_the_result, "poll")
FALSE_FACTOR = chain.test_trustee_and_last_voter_cannot_prove_a_false_factor
ONE_TALLY = partial(chain.test_election_has_one_tally, "poll")
MINIMUM = partial(chain.test_election_below_its_minimum_is_never_decrypted, "poll")
PERMITTED = partial(chain.test_links_need_no_permission_and_can_do_nothing_else, "community", {})
REORGANISATION = clients.test_trustee_decrypts_only_the_final_sum_after_a_reorganisation_at_closing
CENSOR = partial(network.test_ballot_that_a_leader_leaves_out_is_counted_or_has_no_receipt, "simplex", (0, 1, 2), False)

# Title: (function, its true text, the false text, the test).
BUGS: dict[str, tuple[Any, str, str, Callable[[], None]]] = {
    "scalars above the order pass": (proofs.unpack, " or response >= ORDER", "", FIELDS),
    "points are not checked": (
        group.check_point,
        "not sodium.crypto_core_ed25519_is_valid_point(point)",
        "False",
        FIELDS,
    ),
    "ciphertexts may be the identity": (
        ballots.check_ballot,
        'check_point(point, "a part of a ciphertext")',
        "pass",
        IDENTITY,
    ),
    "the credential may be the identity": (ballots.check_ballot, "check_point(ballot.credential,", "print(", IDENTITY),
    "the ballot's signature is ignored": (ballots.check_ballot, "check_knowledge(", "print(", FIELDS),
    "surplus proofs pass": (ballots.check_ballot, "check_shape(election, ballot)", "pass", FIELDS),
    "a choice may count twice": (
        ballots.check_ballot,
        "check_one_of(",
        "place <= question.size or check_one_of(",
        VALUES,
    ),
    "the overall proof is ignored": (
        ballots.check_ballot,
        "check_one_of(",
        "proof is answer.overall or check_one_of(",
        VALUES,
    ),
    "the blank proof is ignored": (
        ballots.check_ballot,
        "check_one_of(",
        "proof is answer.blank or check_one_of(",
        VALUES,
    ),
    "proofs do not name the credential": (
        ballots._statements,
        "    points = cut(",
        '    start = ""\n    points = cut(',
        crypto.test_answers_are_bound_to_election_and_credential,
    ),
    "a certificate's signature is ignored": (ceremony._check_certificate, "check_message(", "print(", MESSAGES),
    "a polynomial does not sign the certificates": (
        ceremony._check_polynomial,
        "check_message(whole",
        "print(whole",
        MESSAGES,
    ),
    "a trustee's key needs no proof": (ceremony._check_single, "check_knowledge(", "print(", MESSAGES),
    "a message may have several spellings": (ceremony.check_contribution, " != text:", " is None:", MESSAGES),
    "a trustee chooses its share's key": (
        ceremony._check_output,
        "if key != ",
        "if None is ",
        crypto.test_trustee_cannot_publish_a_key_of_its_own_choice,
    ),
    "a false share passes": (
        ceremony.decryption_key,
        "if base_times(share) != ",
        "if None is ",
        crypto.test_recipient_names_the_dealer_of_a_false_share,
    ),
    "factors may leave the subgroup": (tally.check_decryption, "factor != IDENTITY", "False", FACTORS),
    "a decryption needs no proof": (tally.check_decryption, "check_one_of(", "print(", FACTORS),
    "a decryption needs no binding": (tally.check_decryption, "check_one_of(bound", "print(bound", FALSE_FACTOR),
    "a decryption's binding lacks its statement": (
        tally._binding_prefix,
        'f"raclette/',
        '_prefix(election, key) or f"',
        FALSE_FACTOR,
    ),
    "the result is not checked": (claims.result_holds, "check_counts(", "print(", TRUSTEES),
    "too few trustees publish": (rules._examine_result, "len(factors) < threshold", "False", TRUSTEES),
    "the binding lacks the account": (claims.binding_text, "account.hex()", '""', COPY),
    "the binding lacks the nonce": (claims.binding_text, "str(nonce)", '""', REPLAY),
    "the binding lacks the ballot": (claims.binding_text, "receipt_of(election, ballot)", '""', REPLAY),
    "the nonce is not the transaction's": (Poll.read, "action.nonce != detail.nonce", "False", REPLAY),
    "a credential serves two links": (
        rules._examine_ballot,
        'records.get("credential", ballot.credential)',
        "False",
        COPY,
    ),
    "the link alone can vote again": (rules._examine_ballot, "if ballots and decode", "if False and decode", REPLAY),
    "a ballot is accepted twice": (rules._examine_ballot, 'records.get("receipt", ', 'records.get("", ', REPLAY),
    "a used link can be replaced": (rules._require_unused, "if _ballots_of(account, records)", "if False", REPLAY),
    "an earlier ballot stays in the sum": (
        execution._cast,
        "combine(ciphertexts, earlier, subtract)",
        "ciphertexts",
        REPLAY,
    ),
    "a replaced link still votes": (rules._ballots_of, "not voter.weight", "False", LINKS),
    "weights are ignored": (claims.ballot_holds, "ciphertexts, weight)", "ciphertexts, 1)", LINKS),
    "the organiser exchanges the key": (rules._examine_change, 'records.get("election")', "False", ROUNDS),
    "a message of an earlier attempt passes": (
        rules._examine_contribution,
        "if (action.attempt,",
        "if (attempt,",
        ROUNDS,
    ),
    "a running election is decrypted": (
        rules._examine_decryption,
        "records, CLOSED",
        "records, CLOSED, VOTING",
        ONE_TALLY,
    ),
    "a closed election takes ballots": (rules._examine_ballot, "records, VOTING", "records, VOTING, CLOSED", ONE_TALLY),
    "the closing block takes ballots": (records.Records.phase, "< progress.closes", "<= progress.closes", ONE_TALLY),
    "a second result passes": (rules._examine_result, "records, CLOSED", "records, CLOSED, COUNTED", ONE_TALLY),
    "repeated ballots reach the minimum": (records.Records.phase, "progress.voted", "progress.casts", MINIMUM),
    "a voter may send any action": (rules.is_invited, "isinstance(action, Cast)", "True", PERMITTED),
    "the cache ignores the sender": (
        claims.ProofCheck.digest.fget,
        "*self.arguments",
        "*self.arguments[:2]",
        chain.test_cache_changes_no_state_and_no_verdict,
    ),
    "a voter trusts the node's questions": (
        board.check_setup,
        'expect("the election"',
        'print("the election"',
        clients.test_voter_and_trustee_refuse_a_status_that_contradicts_the_key_or_the_questions,
    ),
    "a trustee accepts another account": (
        trustee.advance,
        "has_account and ",
        "",
        clients.test_trustee_notices_that_its_message_was_sent_for_another_account,
    ),
    "a trustee decrypts before finality": (trustee.decrypt, "not in (CLOSED, COUNTED)", "is None", REORGANISATION),
    "verification reads the head": (board.read_board, "session.status(FINAL)", "session.status()", REORGANISATION),
    "a receipt needs no finality": (
        session.Session.confirm,
        "<= final",
        ">= 0",
        clients.test_ballot_is_not_called_counted_before_its_block_is_final,
    ),
    "a trustee trusts the node's sum": (
        board.check_board,
        'expect("the encrypted sum"',
        'print("the encrypted sum"',
        clients.test_trustee_does_not_decrypt_a_single_ballot_that_is_presented_as_the_sum,
    ),
    "the replay is not compared": (
        verification._replay,
        "_compare(",
        "print(",
        clients.test_verification_refuses_state_that_the_blocks_contradict,
    ),
    "a ballot stays with the leader that censors it": (TransactionRelay.offer, '"""\n', '"""\n    return 0\n', CENSOR),
}


def changed_code(function: Any, true: str, false: str) -> CodeType:
    """Compile a function with the first `true` of its source replaced."""
    source = textwrap.dedent(inspect.getsource(function))
    assert true in source
    module = compile(source.replace(true, false, 1), "<planted>", "exec")
    return next(one for one in module.co_consts if isinstance(one, CodeType) and one.co_name == function.__name__)


@contextmanager
def planted(function: Any, code: CodeType) -> Iterator[None]:
    honest, function.__code__ = function.__code__, code
    claims.VERDICTS.clear()
    try:
        yield
    finally:
        function.__code__ = honest
        claims.VERDICTS.clear()


def test_every_bug_gives_its_test_the_arguments_that_it_takes() -> None:
    for *_, test in BUGS.values():
        inspect.signature(test).bind()


@pytest.mark.slow
def test_every_bug_can_be_planted() -> None:
    for function, true, false, _ in BUGS.values():
        assert changed_code(function, true, false).co_freevars == function.__code__.co_freevars


@pytest.mark.long
@pytest.mark.parametrize("title", BUGS)
def test_planted_bug_fails_its_test(title: str) -> None:
    function, true, false, test = BUGS[title]
    with planted(function, changed_code(function, true, true)):
        test()
    # RuntimeError: libsodium's own refusal of a point, which would stop a node.
    failures = (AssertionError, pytest.fail.Exception, RuntimeError, Refused, RpcError)
    with planted(function, changed_code(function, true, false)), pytest.raises(failures):
        test()
