import { setTimeout as sleep } from 'node:timers/promises'
import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import { ensembleClientAddresses } from '../../../coordinator/process/ask-members.ts'
import {
  type ClusterMetadata,
  chainsWithServer,
  describeChainsLeftToDrain,
  readClusterMetadata,
} from '../../../launcher/cluster/cluster-tree.ts'
import { submitDrainOrder } from '../../../launcher/cluster/manager-orders.ts'
import { type ClusterNode, readClusterNodes } from '../../../launcher/cluster/nodes.ts'
import { type CoordinatorProbeResult, probeCoordinators } from '../../../launcher/coordinator-probe.ts'
import { ENSEMBLE_SIZE } from '../../../launcher/node/ensemble-step.ts'
import { markRemovedInRoster, readEnsembleAndRoster } from '../../../launcher/node/roster.ts'
import { retryOnSessionLossOrMissingZnode } from '../../../launcher/node/sessions.ts'
import { lastMembersOf, servingMembers } from '../../../protocol/chain-config.ts'
import { desiredChainLength } from '../../../protocol/cluster.ts'
import { waitForClusterState } from '../../cluster/wait-for.ts'
import { defineCommand } from '../../command.ts'
import { readEnsembleConfig } from '../../coordinators/ensemble-members.ts'
import { discountForeignCoordinators } from '../../coordinators/foreign-coordinators.ts'
import { requiredStringOption } from '../../options/option-kinds.ts'
import { confirmWeakerDurabilityOption } from '../../options/weaker-durability.ts'
import { printToStdout } from '../../output/print.ts'
import {
  coordinatorConnectionOptions,
  withDiscoveredCoordinatorSession,
} from '../../target/connect-coordinators.ts'
import type { DiscoveredClusterTarget } from '../../target/discover-cluster.ts'

export const removeNodeCommand = defineCommand({
  command: 'remove <node>',
  describe: 'Remove a node permanently, whether it is running or not, with its replicas and its coordinator',
  positionals: { node: requiredStringOption('Name of the node, such as n1') },
  options: { ...confirmWeakerDurabilityOption, ...coordinatorConnectionOptions },
  examples: { '$0 node remove n1': 'a running n1 then deletes its secret, and stops' },
  epilogue: [
    'It refuses to remove the last copy of any data, or to leave the coordinators without a majority. To leave only one copy, it needs --yes.',
    'If there is a spare, a running node stays until the spare has its data. If the command is interrupted, repeat it.',
  ].join(' '),
  handler: async (args) => {
    const removal: Removal = { name: args.node, yes: args.yes, hasBegun: false }
    const { remaining, node, hasDeletedSecret } = await withDiscoveredCoordinatorSession(
      { ...args, endless: true },
      (client, target) =>
        // The session may be at the coordinator that leaves. Every step can be repeated.
        retryOnSessionLossOrMissingZnode(() => remove(client, removal, target)),
    ).catch((cause: Error) => {
      throw removal.hasBegun ? new Error(`${cause.message}\n${halfDoneText(args.node)}`, { cause }) : cause
    })
    printToStdout(`${args.node} is removed. The cluster has the nodes ${remaining.join(', ')}.`)
    if (remaining.length < ENSEMBLE_SIZE) printToStdout('It is not redundant until it has three nodes.')
    printToStdout(
      hasDeletedSecret ? `${node.name} has deleted the secret in its directory.` : keptSecretText(node),
    )
    if (node.number === 1)
      printToStdout(
        'Its files admin.password and app.password stay: move them elsewhere, if they still exist.',
      )
  },
})

interface Removal {
  readonly name: string
  readonly yes: boolean
  /** Whether the order to drain the node has been written. */
  hasBegun: boolean
}

const halfDoneText = (name: string) =>
  `${name} is drained, but not removed yet: repeat the command, or undo it by \`catenary chain add ${name}\``

const keptSecretText = ({ name }: ClusterNode) =>
  `${name} has not confirmed that it has deleted the secret, so its directory may still open the whole cluster. ` +
  `Start ${name} once more, or destroy its disk. Otherwise the secret must be replaced: see "A disk was stolen" in docs/OPERATIONS.md.`

/** How long a running node gets to confirm that it has deleted the secret. */
const CONFIRM_MS = 15_000

/** Returns the node, the names of those that remain, and whether the node has deleted its secret. */
async function remove(
  client: CoordinatorClient,
  removal: Removal,
  target: DiscoveredClusterTarget,
): Promise<{ node: ClusterNode; remaining: string[]; hasDeletedSecret: boolean }> {
  const { name } = removal
  const nodes = await readClusterNodes(client)
  const remaining = nodes.flatMap((one) => (one.isRemoved || one.name === name ? [] : one.name))
  const node = nodes.find((one) => one.name === name)
  if (node === undefined) throw new Error(`there is no node ${name}: \`catenary node list\` shows the nodes`)
  const metadata = await readClusterMetadata(client)
  checkOtherCopies(metadata, name)
  await checkRemainingMajority(client, node, target)
  if (!removal.yes && leavesOneCopy(metadata, name))
    throw new Error(
      `without ${name}, the data would have only one copy. Add a node first, or repeat the command with --yes`,
    )

  // The order stays for ever. So the server joins no chain if it returns, before it has learnt of its
  // removal.
  await submitDrainOrder(client, name, hasReplacement(metadata, name) ? 'once-replaced' : 'at-once')
  removal.hasBegun = true
  await waitForClusterState(client, (now) => describeChainsLeftToDrain(now, name), halfDoneText(name))

  // The drain may have taken long, so look again.
  const drained = (await readClusterNodes(client)).find((one) => one.name === name) ?? node
  await checkRemainingMajority(client, drained, target)
  if (drained.coordinator !== null) await client.reconfig({ leaving: String(node.number) })
  await markRemovedInRoster(client, node.number)
  const hasDeletedSecret = await awaitDeletedSecret(client, node, metadata.servers.has(name) ? CONFIRM_MS : 0)
  return { node, remaining, hasDeletedSecret }
}

async function awaitDeletedSecret(
  client: CoordinatorClient,
  node: ClusterNode,
  waitMs: number,
): Promise<boolean> {
  for (const untilMs = performance.now() + waitMs; ; await sleep(100)) {
    const { roster } = await readEnsembleAndRoster(client)
    if (roster.some(({ number, hasDeletedSecret }) => number === node.number && hasDeletedSecret)) return true
    if (performance.now() >= untilMs) return false
  }
}

/** @throws if the server may have data that no other running server has. */
export function checkOtherCopies({ chains, servers }: ClusterMetadata, name: string): void {
  for (const { chain, config } of chains) {
    if (config === null || !lastMembersOf(config).some((server) => server === name)) continue
    if (servingMembers(config).some(({ server }) => server !== name && servers.has(server))) continue
    const advice = servers.has(name)
      ? 'First start another node, and wait until that one serves'
      : `Start ${name}. If it is lost for good, first see \`catenary chain reset --help\`, or restore a backup`
    throw new Error(`${name} may have the last copy of ${chain}, so it stays. ${advice}`)
  }
}

/** @throws if too few of the other voters work. */
async function checkRemainingMajority(
  client: CoordinatorClient,
  { name, number, coordinator }: ClusterNode,
  target: DiscoveredClusterTarget,
): Promise<void> {
  if (coordinator === null) return
  const config = await readEnsembleConfig(client)
  const rows = config.rows.filter((row) => row.role === 'participant' && row.number !== number)
  const seen = await probeCoordinators(ensembleClientAddresses({ ...config, rows }), target.tls)
  requireMajority(name, await discountForeignCoordinators(target, config, seen))
}

/** @throws unless most of the other voters follow a leader. One that only answers cannot confirm anything. */
export function requireMajority(name: string, others: readonly CoordinatorProbeResult[]): void {
  const working = others.filter(({ serves }) => serves).length
  if (working > others.length / 2) return
  const advice =
    others.length === 0
      ? 'add nodes until there are three'
      : 'repair or remove the nodes that `catenary health` names'
  throw new Error(
    `without ${name}, ${working} of ${others.length} voting coordinators would work, which is not a majority. First ${advice}`,
  )
}

const otherUsableServers = ({ servers, drains }: ClusterMetadata, name: string): string[] =>
  [...servers.keys()].filter((id) => id !== name && !drains.includes(id))

/** Whether this server runs, and holds one of two copies that no other server can take over. */
const leavesOneCopy = (metadata: ClusterMetadata, name: string): boolean =>
  metadata.servers.has(name) &&
  otherUsableServers(metadata, name).length < 2 &&
  chainsWithServer(metadata, name).some(({ chain }) => desiredChainLength(metadata.options, chain) > 1)

/** Whether enough other servers run to give each of this server's chains all its members. */
function hasReplacement(metadata: ClusterMetadata, name: string): boolean {
  const others = otherUsableServers(metadata, name)
  return chainsWithServer(metadata, name).every(
    ({ chain }) => others.length >= desiredChainLength(metadata.options, chain),
  )
}
