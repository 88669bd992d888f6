/**
 * Decides how fast time passes in the cluster that a reader can touch. Messages travel slowly enough to be
 * pressed, long waits pass quickly, and time stands still when nothing is due.
 */
import { isLeaderless } from '../../../protocol/replication.ts'
import type { InteractiveSimulation } from '../board/board.ts'
import { isCoordinatorMessage, type SimulatedClusterView } from '../board/view.ts'

/** Returns the virtual time that passes in one unit of real time, or 0 if time should stand still. */
export type Pacer = (board: InteractiveSimulation) => number

const SPEEDS = { betweenServers: 1 / 90, withClient: 1 / 40, unseen: 0.25, waiting: 1.5 }
/** After the last message, a disk or a timer may still cause the next one within this time. */
const SETTLES_MS = 60
/** A quorum needs some time to give up on a held message, and to ask another member. */
const QUORUM_SETTLES_MS = 600
/** No wait is played for longer than this after the reader's last action. */
const WAIT_MAX_MS = 25_000

export function createPacer(): Pacer {
  let busyMs = 0
  return ({ view, options, actions }) => {
    const { atMs, clients } = view
    const actedMs = actions.at(-1)?.atMs ?? 0
    const messages = view.messages.filter((message) => !message.routine && !isCoordinatorMessage(message))
    const moving = messages.filter(({ held }) => held === null)
    const seen = moving.filter(({ tone }) => tone !== 'other')
    if (moving.length > 0) busyMs = atMs
    if (seen.length > 0)
      return seen.some(({ plane }) => plane === 'chain') ? SPEEDS.betweenServers : SPEEDS.withClient
    const quietMs = atMs - Math.max(Math.min(busyMs, atMs), actedMs)
    if (quietMs < SETTLES_MS) return SPEEDS.unseen
    const isOpen = clients.some(({ operations }) => operations.some(({ state }) => state === 'open'))
    const isQuorum = isLeaderless(options.replication)
    // If time went on, the servers would take a held message for a broken link.
    if (isHolding(view)) {
      const connects = messages.some(({ held }) => held === 'connecting')
      return (connects || (isQuorum && isOpen)) && quietMs < QUORUM_SETTLES_MS ? SPEEDS.waiting : 0
    }
    const isDue = isOpen || (!isQuorum && repairInWords(view, options.replicationFactor) !== null)
    return isDue && atMs - actedMs < WAIT_MAX_MS ? SPEEDS.waiting : 0
  }
}

export const isHolding = ({ messages }: SimulatedClusterView): boolean =>
  messages.some(({ held }) => held === 'visitor')

export const isCutOff = ({ links, coordinators }: SimulatedClusterView, server: string): boolean =>
  coordinators.every(({ name }) => links.some(({ from, to, cut }) => cut && from === server && to === name))

/** Says which repair of the first chain is under way, or returns null if none is. */
export function repairInWords(view: SimulatedClusterView, wantedMembers: number): string | null {
  const [config] = view.configs
  if (config === undefined) return null
  const members = config.members.map(({ server }) => server)
  const working = view.servers.filter(({ name, state }) => state === 'up' && !isCutOff(view, name))
  const silent = members.filter((member) => !working.some(({ name }) => name === member))
  if (silent.length === members.length) return null
  if (silent.length > 0)
    return `The coordinator hears nothing from ${silent.join(' and ')}. It waits until the lease has ended, and then shortens the chain.`
  if (config.joining !== null) return `${config.joining} copies the data from the tail.`
  const spare = working.find(({ name }) => !members.includes(name))
  if (spare !== undefined && members.length < wantedMembers)
    return `The chain is too short, so the coordinator will let ${spare.name} join.`
  const isSettled = working.every(
    ({ name, replicas: [replica] }) =>
      !members.includes(name) || (replica?.serving === true && replica.epoch === config.epoch),
  )
  return isSettled ? null : 'The servers learn of the new chain.'
}
