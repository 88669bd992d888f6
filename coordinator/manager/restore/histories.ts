import { HISTORIES_MAX } from '../../../protocol/history.ts'
import { highestFloor, nextFloor } from '../../../protocol/version-floor.ts'
import type { ChainConfigProposal } from '../view.ts'

/**
 * Begins a new history (`protocol/history.ts`) if the proposal restores or resets a chain, because the disk
 * that it goes on from may be an old copy. A new or upgraded chain begins one, too.
 */
export function withNewHistoryIfDue(proposal: ChainConfigProposal, newId: () => number): ChainConfigProposal {
  const { config, step } = proposal
  // Mutant: history-survives-outage
  const wasDown = step === 'return' || step === 'reset'
  if (!wasDown && step !== 'create' && step !== 'raise-version') return proposal
  const histories = [...(config.histories ?? []), { since: config.epoch, id: newId() }].slice(-HISTORIES_MAX)
  return { ...proposal, config: { ...config, histories } }
}

/**
 * Raises the chain's floor of versions to the time if the proposal may lose committed entries: it is a
 * reset, a member goes on alone, or the log of a lone member is incomplete. An ordinary return after an outage changes nothing.
 */
// Mutant: loss-keeps-floor
export function withRaisedFloorIfDue(proposal: ChainConfigProposal, wallMs: number): ChainConfigProposal {
  const { config, step } = proposal
  if (step !== 'reset' && step !== 'go-alone' && config.wentOnAlone?.epoch !== config.epoch) return proposal
  const versionFloor = nextFloor({ wallMs, previous: highestFloor(config) })
  return { ...proposal, config: { ...config, versionFloor } }
}
