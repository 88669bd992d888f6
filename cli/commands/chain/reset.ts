import type { CoordinatorClient } from '../../../client/coordinator/client.ts'
import { lastEntryOf } from '../../../coordinator/manager/restore/last-member.ts'
import { planForcedChainReset } from '../../../coordinator/manager/restore/reset.ts'
import { type ChainZnode, readChainZnode } from '../../../coordinator/manager-process/chain-znode.ts'
import { awaitsSecondMember, findMember, lastMembersOf, toServerIds } from '../../../protocol/chain-config.ts'
import type { ServerRegistration, StoredChainData } from '../../../protocol/cluster.ts'
import type { HealthReport } from '../../../protocol/health.ts'
import { asChainId, asServerId, type ServerId } from '../../../protocol/ids.ts'
import type { ChainResetOrder } from '../../../protocol/orders.ts'
import { chainResetOrderPath } from '../../../runtime/cluster-znodes.ts'
import {
  type ClusterMetadata,
  describeRegisteredServers,
  formatChainMembers,
  readClusterMetadata,
  requireChainByName,
} from '../../../server/node/cluster/cluster-metadata.ts'
import { submitChainManagerOrder } from '../../../server/node/cluster/manager-orders.ts'
import { readHealthReports } from '../../cluster/health-reports.ts'
import { buildManagerView } from '../../cluster/manager-view.ts'
import { defineCommand } from '../../command.ts'
import {
  coordinatorConnectionOptions,
  withDiscoveredCoordinatorSession,
} from '../../connection/connect-coordinators.ts'
import { flagOption, requiredStringOption } from '../../options/option-kinds.ts'
import { confirmByTyping } from '../../output/confirm.ts'
import {
  EXIT_CODE_INTERRUPTED,
  formatTable,
  printToStderr,
  printToStdout,
  waitForInterrupt,
} from '../../output/print.ts'

export const resetChainCommand = defineCommand({
  command: 'reset <chain>',
  describe: 'Let a chain go on with the data of one server; MAY LOSE DATA',
  positionals: { chain: requiredStringOption('The chain, such as c0') },
  options: {
    to: requiredStringOption('The server whose data the chain will continue with'),
    yes: flagOption('Do not ask for confirmation'),
    ...coordinatorConnectionOptions,
  },
  examples: {
    '$0 chain reset c0 --to n2': 'shows what every server holds of c0, then asks',
    '$0 chain reset c0 --to n2 --yes': 'does not ask',
  },
  epilogue: [
    'A chain that was down waits for two of its last members, because the files of one may be damaged. This command does not wait:',
    'the named server continues alone, with the data that it has. ACKNOWLEDGED WRITES MAY BE LOST.',
    'It is refused while another member can still serve the chain. Try to start the old members first: they come back by themselves.',
    'If a chain takes no writes because only one member serves it, a reset to that member loses nothing. It then takes writes, which are on one disk until a second member serves.',
  ].join(' '),
  handler: async (args) => {
    const { chain, to, yes } = args
    await withDiscoveredCoordinatorSession({ ...args, endless: true }, async (client) => {
      const metadata = await readClusterMetadata(client)
      const znode = requireChainByName(metadata, chain)
      const registration = metadata.servers.get(to)
      printToStderr(formatChainResetCandidates(metadata, znode))
      if (registration === undefined)
        throw new Error(`${to} is not registered (${describeRegisteredServers(metadata)}): start it first`)

      const order: ChainResetOrder = { server: asServerId(to), incarnation: registration.incarnation }
      // The prediction needs the health reports, because a member whose disk hangs does not prevent a reset.
      const health = await readHealthReports(client, toServerIds(znode.config?.members ?? []))
      const outcome = predictChainReset(metadata, znode, order, health)
      if ('refused' in outcome) throw new Error(outcome.refused)
      printToStderr(`\n${describeResetRisk(znode, order)}\n${outcome.reason}.\n`)
      if (!yes)
        await confirmByTyping(
          chain,
          `Type the name of the chain (${chain}) to continue, or anything else to cancel: `,
        )

      await submitChainManagerOrder(client, chainResetOrderPath(chain), JSON.stringify(order))
      await waitUntilResetIsHandled(client, chain)
      const { config = null } = (await readChainZnode(client, chain)) ?? {}
      if (
        config === null ||
        config.epoch < outcome.config.epoch ||
        findMember(config, order.server) === null
      ) {
        throw new Error(`the manager refused the reset, and its log says why; ${chain} is unchanged`)
      }
      printToStdout(`${chain}, epoch ${config.epoch}: ${formatChainMembers(config.members, config.joining)}`)
    })
  },
})

/** Says what the operator risks by a reset to this server. */
export function describeResetRisk({ config }: ChainZnode, order: ChainResetOrder): string {
  const { server, incarnation } = order
  if (
    config?.lone?.server === server &&
    !awaitsSecondMember(config) &&
    findMember(config, server)?.incarnation === incarnation
  )
    return `Nothing is lost now. But until a second member serves, NEW WRITES ARE ONLY ON THE DISK OF ${server}.`
  const warning = 'ACKNOWLEDGED WRITES MAY BE LOST.'
  return config !== null && lastMembersOf(config).includes(server)
    ? `${warning} ${server} had all of them when it last served, so check that its files were not damaged, emptied or set back since.`
    : warning
}

/**
 * Waits until the chain manager has handled the order to reset this chain. The manager deletes the
 * order's znode, whether it carries out the reset or refuses it.
 */
async function waitUntilResetIsHandled(client: CoordinatorClient, chain: string): Promise<void> {
  const path = chainResetOrderPath(chain)
  waitForInterrupt().then(() => {
    printToStderr(`The reset is still pending; catenary znode delete ${path} cancels it`)
    process.exit(EXIT_CODE_INTERRUPTED)
  })
  printToStderr('The reset is requested; waiting for the manager.')
  await new Promise<void>((resolve) => {
    const stopWatching = client.watchData(path, (znode) => {
      if (znode !== null) return
      stopWatching()
      resolve()
    })
  })
}

/** Lists all servers, and what each has stored of the chain. The newest copy comes first. */
export function formatChainResetCandidates(metadata: ClusterMetadata, { chain, config }: ChainZnode): string {
  const candidates = [...metadata.servers.values()].map((registration) => ({
    server: registration.server,
    storedData: registration.holds[asChainId(chain)],
    role: describeRole(registration, config),
  }))
  candidates.sort((a, b) => {
    const lastOfA = lastEntryOf(a.storedData)
    const lastOfB = lastEntryOf(b.storedData)
    return lastOfB.epoch - lastOfA.epoch || lastOfB.seq - lastOfA.seq
  })

  const known = config === null ? [] : [...lastMembersOf(config), ...toServerIds(config.members)]
  const unregistered = [...new Set(known)].filter((server) => !metadata.servers.has(server))
  const rows = [
    ...candidates.map(({ server, storedData, role }) => [server, ...storedDataCells(storedData, role)]),
    ...unregistered.map((server) => [server, '', '', '', 'a member, not registered: its data is unknown']),
  ]
  const heading =
    config === null
      ? `${chain}: no configuration`
      : `${chain}, epoch ${config.epoch}: ${formatChainMembers(config.members, config.joining)}`
  return [heading, formatTable(['server', 'last', 'of epoch', 'commit', 'in the chain'], rows)].join('\n')
}

function describeRole({ server, incarnation }: ServerRegistration, config: ChainZnode['config']): string {
  const member = config?.members.find((other) => other.server === server)
  if (member !== undefined)
    return member.incarnation === incarnation ? 'a member, alive' : 'a member, restarted'
  return config !== null && lastMembersOf(config).includes(server) ? 'a last member' : ''
}

function storedDataCells(data: StoredChainData | undefined, role: string): (string | number)[] {
  if (data === undefined) return ['', '', '', joinRemarks([role, 'has no data of this chain'])]
  const { last, commit, unreadable, damage } = data
  const remarks = joinRemarks([
    role,
    unreadable === undefined ? '' : `cannot read ${unreadable}, which would be empty`,
    damage === undefined ? '' : `damaged: ${damage}`,
  ])
  return [last, lastEntryOf(data).epoch, commit, remarks]
}

const joinRemarks = (remarks: readonly string[]): string => remarks.filter((text) => text !== '').join('; ')

/**
 * Predicts the result of resetting a chain, by running the chain manager's own code on a copy of the
 * cluster's state.
 */
export function predictChainReset(
  metadata: ClusterMetadata,
  { chain, config, dataVersion }: ChainZnode,
  order: ChainResetOrder,
  health: ReadonlyMap<ServerId, HealthReport> = new Map(),
) {
  const index = metadata.chains.findIndex((other) => other.chain === chain)
  const chainView = { config, dataVersion, reports: [], reset: order }
  return planForcedChainReset({ ...buildManagerView(metadata), health }, asChainId(chain), chainView, index)
}
