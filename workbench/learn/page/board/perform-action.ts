/** Carries out the visitor's actions. */
import type { Key } from '../../../../protocol/ids.ts'
import { unreachable } from '../../../../protocol/invariants.ts'
import { rangesContainSlot, slotOfKey } from '../../../../protocol/slots.ts'
import type { SimCluster } from '../../../sim/cluster.ts'
import { COORDINATOR_CLIENT_LISTENER_NAME } from '../../../sim/control/session-environment.ts'
import type { InFlightMessageAction } from '../../../sim/kernel/in-flight-message.ts'
import type { SimProcess } from '../../../sim/kernel/process.ts'
import { DEFAULT_MESSAGE_DELAY_MS, type VisitorAction } from './action.ts'
import { describeVisitorAction } from './action-text.ts'
import type { NamedMessages } from './named-messages.ts'
import type { VisitorClient } from './visitor-client.ts'
import type { VisitorCoordinatorSession } from './visitor-session.ts'

/** The parts of a run that actions can affect. */
interface ActionTarget {
  readonly cluster: SimCluster
  readonly visitorClients: ReadonlyMap<string, VisitorClient>
  readonly messages: NamedMessages
  readonly session: VisitorCoordinatorSession
  /** Starts a client, or restarts it as a new incarnation. */
  startClient(name: string): void
}

/** @returns null on success, or else an error message. After an error nothing has changed. */
export function performVisitorAction(target: ActionTarget, action: VisitorAction): string | null {
  const { cluster } = target
  switch (action.type) {
    case 'client': {
      const visitorClient = target.visitorClients.get(action.client)
      return visitorClient === undefined ? `there is no ${action.client}` : visitorClient.do(action.op)
    }
    case 'znode':
      target.session.do(action.op, describeVisitorAction(action))
      return null
    case 'crash':
    case 'power-cut':
    case 'pause':
    case 'resume':
    case 'restart':
      return withProcess(cluster, action.node, (simProcess) =>
        changeProcessState(target, simProcess, action.type),
      )
    case 'blackout':
      for (const { name } of machines(cluster)) changeProcessState(target, cluster.process(name), 'power-cut')
      return null
    case 'slow':
      return withProcess(cluster, action.node, (simProcess) => {
        simProcess.slowDown(action.costMs * 1000)
        return null
      })
    case 'skew':
      return withProcess(cluster, action.node, (simProcess) => {
        simProcess.setClockRate(action.rate)
        return null
      })
    case 'cut':
    case 'heal':
    case 'slow-link':
      return changeLink(cluster, action)
    case 'isolate':
    case 'rejoin':
      return withProcess(cluster, action.node, () =>
        setIsolated(cluster, action.node, action.type === 'isolate'),
      )
    case 'heal-all':
      cluster.network.healAll()
      return null
    case 'message':
      return changeMessage(target, action)
    case 'drain':
    case 'undrain': {
      if (!cluster.servers.some(({ name }) => name === action.node))
        return `there is no server ${action.node}`
      cluster.operator[action.type](action.node)
      return null
    }
    case 'move-slot':
      return moveSlot(cluster, slotOfKey(action.key as Key))
    case 'add-server': {
      if (cluster.servers.length >= cluster.shape.serversMax)
        return `there are ${cluster.servers.length} servers, which is as many as fit`
      cluster.addServer().boot()
      return null
    }
    default:
      return unreachable(action)
  }
}

function moveSlot(cluster: SimCluster, slot: number): string | null {
  const { chains } = cluster
  const owner = chains.findIndex((chain) => rangesContainSlot(cluster.config(chain)?.slots ?? [], slot))
  const to = chains[(owner + 1) % chains.length]
  if (to === undefined || chains.length === 1) return 'a slot can move only in a run with several chains'
  cluster.operator.moveSlots(to, [[slot, slot]])
  return null
}

/** Returns the servers and the coordinators. Unlike the clients, they have disks. */
const machines = (cluster: SimCluster): readonly { readonly name: string }[] => [
  ...cluster.servers,
  ...cluster.coordinators,
]

/**
 * Finds a process that the page draws. The simulation also has processes for the operator and for the
 * visitor's own coordinator session, but those are not drawn and cannot be chosen.
 */
function withProcess(
  cluster: SimCluster,
  name: string,
  act: (simProcess: SimProcess) => string | null,
): string | null {
  const drawnNames = [
    ...machines(cluster).map((machine) => machine.name),
    ...cluster.clients.map(({ process }) => process.name),
  ]
  const simProcess = drawnNames.includes(name) ? cluster.process(name) : null
  return simProcess === null ? `there is no ${name}` : act(simProcess)
}

type ProcessStateChange = 'crash' | 'power-cut' | 'pause' | 'resume' | 'restart'

function changeProcessState(
  target: ActionTarget,
  simProcess: SimProcess | null,
  change: ProcessStateChange,
): string | null {
  if (simProcess === null) return null
  const { name } = simProcess
  if (change === 'restart') {
    if (simProcess.alive) return `${name} is up`
    if (target.visitorClients.has(name)) target.startClient(name)
    else target.cluster.start(name)
    return null
  }
  if (!simProcess.alive) return `${name} is down`
  if (change === 'pause' || change === 'resume') {
    if (simProcess.paused === (change === 'pause'))
      return `${name} is ${simProcess.paused ? 'paused' : 'not paused'}`
    simProcess[change]()
    return null
  }
  const disk = [...target.cluster.servers, ...target.cluster.coordinators].find(
    (machine) => machine.name === name,
  )?.disk
  // If only the process crashes, the operating system still writes its cache to the disk, so unsynced writes
  // survive. If the whole machine fails, they are lost.
  if (disk !== undefined) disk.keeps = change === 'crash' ? 'all' : 'none'
  simProcess.crash(change)
  return null
}

function changeLink(
  cluster: SimCluster,
  action: Extract<VisitorAction, { type: 'cut' | 'heal' | 'slow-link' }>,
): string | null {
  const { from, to } = action
  if (from === to) return 'a process has no link to itself that could be cut'
  return withProcess(cluster, from, () =>
    withProcess(cluster, to, () => {
      if (action.type === 'slow-link') {
        cluster.network.slow(from, to, action.factor)
        return null
      }
      const { type } = action
      const change = (sender: string, receiver: string) => {
        cluster.network[type](sender, receiver)
        if (type === 'heal') cluster.network.slow(sender, receiver, 1) // also ends a slowdown
      }
      change(from, to)
      if (action.both) change(to, from)
      return null
    }),
  )
}

function setIsolated(cluster: SimCluster, node: string, isIsolated: boolean): null {
  const change = isIsolated ? 'cut' : 'heal'
  for (const { name } of machines(cluster)) {
    if (name === node) continue
    cluster.network[change](node, name)
    cluster.network[change](name, node)
  }
  return null
}

function changeMessage(
  target: ActionTarget,
  action: Extract<VisitorAction, { type: 'message' }>,
): string | null {
  const inFlight = target.messages.findInFlight(action.message)
  if (inFlight === undefined) return 'that message is not on its way'
  const messageAction: InFlightMessageAction =
    action.do === 'delay'
      ? { type: 'delay', byUs: (action.byMs ?? DEFAULT_MESSAGE_DELAY_MS) * 1000 }
      : { type: action.do }
  // A byte stream such as TCP cannot skip a message, so dropping one breaks the connection.
  const breaks = messageAction.type === 'drop' && inFlight.listener === COORDINATOR_CLIENT_LISTENER_NAME
  return target.cluster.network.applyManualAction(inFlight.id, breaks ? { type: 'break' } : messageAction)
}
