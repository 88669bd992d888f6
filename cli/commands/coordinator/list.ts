import { parseServers } from '../../../client/coordinator/addresses.ts'
import type { EnsembleConfig } from '../../../coordinator/znodes/ensemble-rows.ts'
import { addressText } from '../../../protocol/address.ts'
import { command } from '../../command.ts'
import {
  clientAddressesOf,
  configJson,
  configText,
  memberOptions,
  readConfig,
} from '../../coordinators/ensemble-members.ts'
import { lookAtMembers, type SeenMember } from '../../coordinators/member-states.ts'
import { fail, say, sayJson, table } from '../../output/print.ts'
import { coordinatorsOf, withSession } from '../../target/connect-coordinators.ts'
import { type Located, locate } from '../../target/locate.ts'
import { targetOf } from '../../target/target.ts'

export const listCoordinatorsCommand = command({
  command: 'list',
  describe: 'Show the members of the ensemble, and which of them answer',
  options: memberOptions,
  examples: {
    '$0 coordinator list': '',
    '$0 coordinator list --coordinator 10.0.0.1:2181': 'while no data server answers',
  },
  handler: async (args) => {
    const target = await locate(targetOf(args))
    const { tls } = target
    const named = await lookAtMembers(parseServers(coordinatorsOf(target)).addresses, tls)
    if (!named.some(({ serves }) => serves)) return showWithoutMajority(named, args.json)
    const config = await withSession(target, args, readConfig)
    const others = clientAddressesOf(config).filter(
      (address) => !named.some(({ client }) => client === addressText(address)),
    )
    const seen = [...named, ...(await lookAtMembers(others, tls))]
    show(config, seen, args.json)
    await warnOfOthers(target, config, seen)
  },
})

const ANSWER_MS = 3000
const rowsOf = (config: EnsembleConfig) => JSON.stringify(configJson(config).members)

/**
 * Warns if the coordinators that we know belong to more than one ensemble (Raft group). That can
 * happen if some were started with empty directories. Data servers would refuse the second ensemble, but
 * other clients could connect to either.
 */
async function warnOfOthers(
  target: Located,
  config: EnsembleConfig,
  seen: readonly SeenMember[],
): Promise<void> {
  const serving = seen.filter(({ serves }) => serves)
  // Ask each one whatever its cluster is, because a foreign one is what we look for.
  const { clusterId: _, ...anyCluster } = target
  const ask = ({ client }: SeenMember) =>
    withSession(
      { ...anyCluster, ticket: null, coordinators: [client], timeoutMs: ANSWER_MS },
      {},
      readConfig,
    ).catch(() => null)
  const configs = await Promise.all(serving.map(ask))
  const foreign = serving.filter((_, i) => {
    const other = configs[i]
    return other != null && rowsOf(other) !== rowsOf(config)
  })
  if (foreign.length === 0) return
  fail(
    `there are several ensembles: ${foreign.map(({ client }) => client).join(', ')} ${foreign.length > 1 ? 'belong' : 'belongs'} to another one than is shown here. \`catenary chain list --coordinator ...\` tells which serves the cluster. Stop the members of the other one, empty their directories, and add them with --join`,
  )
}

/**
 * Prints only the coordinators that an option or a data server names. The full list of coordinators cannot be
 * read while they have no leader.
 */
function showWithoutMajority(members: readonly SeenMember[], json: boolean): void {
  const rows = members.map(({ client, state }) => [client, state])
  if (json) sayJson({ majority: false, members })
  else say(table(['clients', 'state'], rows))
  const count = members.filter(({ answers }) => answers).length
  fail(
    `no majority: ${count} of the ${members.length} known coordinators answer, and none has a leader. Start the others. If they are lost for good, \`catenary coordinator recover --help\``,
  )
}

function show(config: EnsembleConfig, seen: readonly SeenMember[], json: boolean): void {
  const stateOf = (address: string) => seen.find(({ client }) => client === address)?.state ?? 'was not asked'
  if (!json) return say(configText(config, stateOf))
  const { version, members } = configJson(config)
  sayJson({
    version,
    majority: true,
    members: members.map((one) => ({ ...one, state: stateOf(one.client) })),
  })
}
