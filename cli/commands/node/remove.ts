import { setTimeout as sleep } from 'node:timers/promises'
import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import { ensembleClientAddresses } from '../../../coordinator/process/fetch-members.ts'
import { probeCoordinators } from '../../../server/node/cluster/coordinator-probe.ts'
import { type ClusterNode, readClusterNodes } from '../../../server/node/cluster/nodes.ts'
import { ENSEMBLE_SIZE } from '../../../server/node/ensemble-step.ts'
import { removeNode } from '../../../server/node/remove-node.ts'
import { readEnsembleAndRoster } from '../../../server/node/roster.ts'
import { retryOnSessionLossOrMissingZnode } from '../../../server/node/sessions.ts'
import { waitForClusterState } from '../../cluster/wait-for.ts'
import { defineCommand } from '../../command.ts'
import {
  coordinatorConnectionOptions,
  withDiscoveredCoordinatorSession,
} from '../../connection/connect-coordinators.ts'
import type { DiscoveredClusterTarget } from '../../connection/discover-cluster.ts'
import { markForeignCoordinators } from '../../coordinators/foreign-coordinators.ts'
import { requiredStringOption } from '../../options/option-kinds.ts'
import { confirmWeakerDurabilityOption } from '../../options/weaker-durability.ts'
import { printToStdout } from '../../output/print.ts'

export const removeNodeCommand = defineCommand({
  command: 'remove <node>',
  describe: 'Remove a node permanently, whether it is running or not, with its replicas and its coordinator',
  positionals: { node: requiredStringOption('Name of the node, such as n1') },
  options: { ...confirmWeakerDurabilityOption, ...coordinatorConnectionOptions },
  examples: { '$0 node remove n1': 'a running n1 then deletes its secret, and stops' },
  epilogue: [
    'It refuses to remove the last copy of any data, to leave the coordinators without a majority, or to leave one member in a chain that should have three or more.',
    'To leave only one copy in a chain of two, it needs --yes.',
    'If there is a spare, a running node stays until the spare has its data. If the command is interrupted, repeat it.',
  ].join(' '),
  handler: async (args) => {
    const removal: Removal = { name: args.node, acceptsOneCopy: args.yes, hasBegun: false }
    const { remaining, node, hasDeletedSecret } = await withDiscoveredCoordinatorSession(
      { ...args, endless: true },
      (client, target) =>
        // Our session may be connected to the coordinator that is removed. Every step is safe to repeat.
        retryOnSessionLossOrMissingZnode(() => remove(client, removal, target)),
    ).catch((cause: Error) => {
      throw removal.hasBegun ? new Error(`${cause.message}\n${halfDoneText(args.node)}`, { cause }) : cause
    })
    printToStdout(`${args.node} is removed. The cluster has the nodes ${remaining.join(', ')}.`)
    if (remaining.length < ENSEMBLE_SIZE)
      printToStdout(
        'It is not redundant until it has three nodes. To add one, run `catenary node token --data DIR` on a running node, and start the new one with --join.',
      )
    printToStdout(
      hasDeletedSecret ? `${node.name} has deleted the secret in its directory.` : keptSecretText(node),
    )
    // The first node has founded the cluster, and so has written the first passwords.
    if (node.number === 1)
      printToStdout(
        'Its files admin.password and app.password stay: move them elsewhere, if they still exist.',
      )
  },
})

interface Removal {
  readonly name: string
  /** Whether `--yes` was given. */
  readonly acceptsOneCopy: boolean
  /** Whether the order to drain the node has been written. */
  hasBegun: boolean
}

const halfDoneText = (name: string) =>
  `${name} is drained, but not removed yet: repeat the command, or undo it by \`catenary chain add ${name}\``

const keptSecretText = ({ name }: ClusterNode) =>
  `${name} has not confirmed that it has deleted the secret, so its directory may still open the whole cluster. ` +
  `Start ${name} once more, or destroy its disk. Otherwise the secret must be replaced: see "A disk was stolen" in docs/operating/SECRET.md.`

/**
 * How long a node gets to confirm that it has deleted the secret. We wait even for a node without a session,
 * because it may only be slow, or may have lost the session when its coordinator was removed.
 */
const CONFIRM_TIMEOUT_MS = 15_000
const POLL_EVERY_MS = 100

/** Removes the node. Returns it, the names of the remaining nodes, and whether it has deleted its secret. */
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
  await removeNode(client, {
    number: node.number,
    acceptsOneCopy: removal.acceptsOneCopy,
    countWorking: async (rows, config) => {
      const probes = await probeCoordinators(ensembleClientAddresses({ ...config, rows }), target.tls)
      // A coordinator that answers but has no leader does not count, because it cannot confirm a change.
      return (await markForeignCoordinators(target, config, probes)).filter(({ serves }) => serves).length
    },
    awaitDrain: (describe) => {
      removal.hasBegun = true
      return waitForClusterState(client, describe, halfDoneText(name))
    },
  })
  return { node, remaining, hasDeletedSecret: await awaitDeletedSecret(client, node) }
}

/** Returns whether the node has confirmed within the timeout that it has deleted the secret. */
async function awaitDeletedSecret(client: CoordinatorClient, node: ClusterNode): Promise<boolean> {
  printToStdout(`Waiting up to ${CONFIRM_TIMEOUT_MS / 1000} s for ${node.name} to delete the secret.`)
  const untilMs = performance.now() + CONFIRM_TIMEOUT_MS
  for (;;) {
    const { roster } = await readEnsembleAndRoster(client)
    if (roster.some(({ number, hasDeletedSecret }) => number === node.number && hasDeletedSecret)) return true
    if (performance.now() >= untilMs) return false
    await sleep(POLL_EVERY_MS)
  }
}
