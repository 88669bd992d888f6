/**
 * Gives a stopped node new addresses (docs/internals/nodes.md). That is one atomic write of `node.json`.
 * The cluster learns of the move when the node starts.
 */

import { randomUUID } from 'node:crypto'
import type { EnsembleMember } from '../../coordinator/process/options.ts'
import { formatAddress } from '../../protocol/address.ts'
import type { ProcessTlsCertificates } from '../../runtime/security/tls.ts'
import { classifyHost } from './classify-host.ts'
import { coordinatorOfNode, isSameCoordinator } from './ensemble-step.ts'
import type { NodeDirectory, PersistedNodeState } from './node-directory.ts'
import { checkHost, type NodeAddressOptions, portsAfterRestart, removedNodeText } from './prepare.ts'
import { refuseIfClone } from './refuse-clone.ts'
import { coordinatorIdForNode, serverIdForNode } from './roster.ts'

/** The new address of a node's coordinator. Its ports stay as they are, unless they are given. */
export interface MovedNode {
  readonly number: number
  readonly host: string
  readonly ports?: Pick<EnsembleMember, 'peerPort' | 'clientPort'>
}

interface MoveOptions extends NodeAddressOptions {
  /** The nodes that move at the same time. This one may be among them. */
  readonly nodes: readonly MovedNode[]
}

/**
 * Checks the new addresses, and stores them in the directory, which stays locked.
 * @throws if the node runs, here or with another copy of the directory, or if the addresses conflict.
 */
export async function moveNode(
  directory: NodeDirectory,
  options: MoveOptions,
  tls: ProcessTlsCertificates | null,
): Promise<void> {
  const { host, nodes } = options
  if (directory.state.isRemoved) throw new Error(removedNodeText(directory))
  await checkHost(host, '--host')
  for (const node of nodes) await checkHost(node.host, '--nodes')
  // `stateAfterMove` validates the options. Call it now, because the check for clones takes seconds.
  const { coordinators = [] } = stateAfterMove(directory.state, options)
  const kinds = await Promise.all(coordinators.map((member) => classifyHost(member.host)))
  if ((await classifyHost(host)) === 'loopback' && kinds.includes('network'))
    throw new Error(
      `--host ${host} is a loopback address, at which the other machines cannot reach this node. If they move, too, name them in --nodes`,
    )
  await refuseIfClone(directory, { host, isMoving: true }, tls)
  directory.lock()
  directory.update(stateAfterMove(directory.state, options)) // `lock` has read the state again
}

function stateAfterMove(state: PersistedNodeState, options: MoveOptions): Partial<PersistedNodeState> {
  const { host, nodes } = options
  const number = state.number ?? 0
  const ports = portsAfterRestart(state, options)
  const own = coordinatorOfNode({ number, host, ports })
  const withNewAddress = (member: EnsembleMember): EnsembleMember => {
    const moved = nodes.find((node) => coordinatorIdForNode(node.number) === member.id)
    return moved === undefined ? member : { ...member, host: moved.host, ...moved.ports }
  }
  if (!isSameCoordinator(withNewAddress(own), own))
    throw new Error(
      `this directory belongs to ${serverIdForNode(number)}, for which --nodes has another address than --host and the ports`,
    )
  const known = new Set([own.id, ...state.coordinators.map(({ id }) => id)])
  if (nodes.length > 0 && !nodes.some((node) => known.has(coordinatorIdForNode(node.number))))
    throw new Error(`--nodes names none of the nodes that this one knows: ${[...known].sort().join(', ')}`)
  const moves = state.coordinators.map((member) => ({
    // After a second move without a start in between, the ensemble still has the original address.
    from: state.movedCoordinators.find(({ from }) => from.id === member.id)?.from ?? member,
    to: member.id === own.id ? own : withNewAddress(member),
  }))
  const coordinators = moves.map(({ to }) => to)
  checkAddressesDiffer([own, ...coordinators.filter(({ id }) => id !== own.id)])
  const staysInPlace = isSameCoordinator(own, coordinatorOfNode({ ...state, number }))
  return {
    host,
    ports,
    coordinators,
    movedCoordinators: moves.filter(({ from, to }) => !isSameCoordinator(from, to)),
    ...(!staysInPlace && {
      moveIds: [...state.moveIds, randomUUID()],
      movedFrom: state.movedFrom ?? { host: state.host, port: state.ports.port },
    }),
  }
}

function checkAddressesDiffer(members: readonly EnsembleMember[]): void {
  const addresses = members.flatMap(({ host, peerPort, clientPort }) =>
    [peerPort, clientPort].map((port) => formatAddress({ host, port })),
  )
  const shared = addresses.find((address, i) => addresses.indexOf(address) !== i)
  if (shared !== undefined)
    throw new Error(
      `two nodes would have the address ${shared}. If the other one moves, too, name it in --nodes`,
    )
}
