/**
 * The rules of Hermes (workbench/protocols/hermes), and how to disable each. As in the Hermes paper, the
 * *coordinator* of a write is the member that received it, and an *ACK* is the reply to its invalidation.
 */

import { newFailure } from '../../../chain/commands/validation.ts'
import { answerUpdate, closeInvalidationRound } from '../../protocols/hermes/core/coordinator.ts'
import type {
  BusyKey,
  HermesOutbox,
  HermesState,
  InvalidationRound,
} from '../../protocols/hermes/core/state.ts'
import type { BreakableRule, SourceMutation } from './rule.ts'

/** Returns a rule whose text is also the title of its story in test/workbench/protocols/hermes. */
const ruleWithStory = (rule: string, change: SourceMutation['change']): BreakableRule => ({
  rule,
  mutant: { change, noticed: { story: rule } },
})

export const BREAKABLE_HERMES_RULES = {
  'hermes-read-without-lease': ruleWithStory(
    'a Hermes member answers a read only under its lease',
    () => true,
  ),
  'hermes-no-fence': ruleWithStory('a Hermes member drops the messages of other epochs', () => false),
  'hermes-ack-before-sync': ruleWithStory('an ACK waits for the sync of its write', () => 0),
  'hermes-old-ack-before-sync': ruleWithStory(
    'the ACK of an older write waits for the sync of the newer one',
    () => 0,
  ),
  'hermes-answer-before-own-sync': ruleWithStory(
    'the coordinator of a write answers after its own sync',
    () => 0,
  ),
  'hermes-overtaken-write-validates': ruleWithStory(
    'an overtaken write does not validate its key',
    () => false,
  ),
  'hermes-ack-hides-higher-tag': ruleWithStory('an ACK says whether its sender has a higher tag', 'remove'),
  'hermes-write-ties-with-rmw': ruleWithStory(
    'a write adds more to the counter than a read-modify-write',
    () => 1,
  ),
  'hermes-old-rmw-acked': ruleWithStory('an older read-modify-write gets no ACK', () => false),
  'hermes-acks-outlive-epoch': ruleWithStory('a new epoch forgets all ACKs', 'remove'),
  'hermes-own-rmw-replayed': ruleWithStory(
    'a member sends no ACK for a replay of its own open read-modify-write',
    () => false,
  ),
  'hermes-abort-is-told': ruleWithStory(
    'a client is not told that its read-modify-write was aborted',
    reportingAbortToClient,
  ),
  'hermes-copy-validates': ruleWithStory('an invalid key is copied as invalid', () => true),
  'hermes-joiner-keeps-store': ruleWithStory('a new Hermes member empties its store', 'remove'),
  'hermes-copy-outlives-return': ruleWithStory(
    'a copy begins again after a member has returned alone',
    () => true,
  ),
  'hermes-tag-without-epoch': ruleWithStory('the tag of a Hermes write names the epoch', () => 0),
} as const satisfies Readonly<Record<string, BreakableRule>>

function reportingAbortToClient(
  _real: unknown,
  state: HermesState,
  _busy: BusyKey,
  round: InvalidationRound,
  out: HermesOutbox,
): void {
  closeInvalidationRound(state, round)
  for (const { update } of round.answers)
    answerUpdate(state, update, newFailure('OVERLOADED', 'aborted'), out)
}
