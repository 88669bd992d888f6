/** Draws the frames of a precomputed scenario, such as one with Raft's logs, for the exported guide. */
import { escapeHtml } from '../../../../sim/checker/explain/text.ts'
import type { StageFrame, StageNode } from '../../stage/frame.ts'
import { type DrawnStop, drawMachines, type Machine, span } from './parts.ts'

export function drawFrame({ caption, cites, nodes, arrows }: StageFrame): DrawnStop {
  const messages = arrows.map(({ from, to, label, outcome }) => ({
    from,
    to,
    label,
    trouble: outcome === 'delivered' ? null : outcome,
  }))
  return {
    say: cites === null ? caption : `${caption} (${cites})`,
    picture: drawMachines([nodes.map(machineOf)], messages, []),
  }
}

function machineOf({ id, role, state, term, slots, dropped, notes }: StageNode): Machine {
  const lines = [
    role === id || role === state ? '' : span('soft', role),
    term === null ? '' : span('soft', `term ${term}`),
    slots.map(({ text, mark }) => span(`slot ${mark}`, text)).join(''),
    dropped.map(({ text }) => span('slot dropped', text)).join(''),
    ...notes.map(escapeHtml),
  ]
  return { name: id, state, lines }
}
