import { HISTORIES_MAX } from '../../../protocol/history.ts'
import { mayGoBackToRelease04 } from '../../../protocol/release-0-4.ts'
import type { ChainConfigProposal } from '../view.ts'

/**
 * Begins a new history (`protocol/history.ts`) if the proposal restores or resets a chain, because the disk
 * that it goes on from may be an old copy. A new or upgraded chain gets its first history. No history
 * begins while the chain may still go back to release 0.4, which does not know histories.
 */
export function withNewHistoryIfDue(proposal: ChainConfigProposal, newId: () => number): ChainConfigProposal {
  const { config, step } = proposal
  // Mutant: history-survives-outage
  const wasDown = step === 'return' || step === 'reset'
  const isFirstHistory = step === 'create' || step === 'raise-version'
  if (mayGoBackToRelease04(config) || !(wasDown || isFirstHistory)) return proposal
  const histories = [...(config.histories ?? []), { since: config.epoch, id: newId() }].slice(-HISTORIES_MAX)
  return { ...proposal, config: { ...config, histories } }
}
