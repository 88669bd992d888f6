/**
 * Asks a running ensemble (group of coordinators) for its members. A coordinator that joins it needs their
 * addresses, and has no Raft log yet to read them from.
 */

import { coordinator } from '../../client/coordinator/client.ts'
import { unbracketedHost } from '../../protocol/address.ts'
import type { CoordinatorSecurityOptions } from '../../runtime/node-control-environment.ts'
import { type EnsembleConfig, type EnsembleRow, parseEnsembleConfig } from '../znodes/ensemble-rows.ts'
import type { EnsembleMember } from './options.ts'

const ANSWER_TIMEOUT_MS = 10_000
const SESSION_TIMEOUT_MS = 6000
const RETRY_PAUSE_MS = 100

/**
 * Returns the members of a running ensemble, from `/zookeeper/config`.
 *
 * @param addresses - the client addresses of running coordinators.
 * @param access - the TLS settings and credentials for the connection.
 * @param ownId - this coordinator's id. The znode lists only numbers, so each member's id is built by
 * replacing the number at the end of `ownId`.
 * @throws if no coordinator answers within `ANSWER_TIMEOUT_MS`, or the znode lists no members.
 */
export async function fetchEnsembleMembers(
  addresses: readonly string[],
  access: CoordinatorSecurityOptions,
  ownId: string,
): Promise<readonly EnsembleMember[]> {
  const servers = addresses.join(',')
  const client = coordinator({ servers, sessionTimeoutMs: SESSION_TIMEOUT_MS, ...access })
  let timer: NodeJS.Timeout | undefined
  const timeout = new Promise<never>((_, reject) => {
    const error = new Error(
      `--join: none of ${addresses.join(', ')} has answered in ${ANSWER_TIMEOUT_MS / 1000} s. Give the client addresses of running members`,
    )
    timer = setTimeout(() => reject(error), ANSWER_TIMEOUT_MS)
  })
  try {
    const { data } = await Promise.race([readConfigWithRetries(client), timeout])
    const config = parseEnsembleConfig(new TextDecoder().decode(data))
    if (config === null)
      throw new Error(`--join: ${addresses.join(', ')} list no members in /zookeeper/config`)
    return config.rows.map((row) => ({
      ...rowToEnsembleMember(row),
      id: ownId.replace(/\d+$/, String(row.number)),
    }))
  } finally {
    clearTimeout(timer)
    await client.close()
  }
}

/** Converts a row of `/zookeeper/config` to a member. Its id is the name of a node, such as `n1`. */
export const rowToEnsembleMember = ({ number, host, peerPort, clientPort }: EnsembleRow): EnsembleMember => ({
  id: `n${number}`,
  host: unbracketedHost(host),
  peerPort,
  clientPort,
})

/** Returns the addresses at which the members of an ensemble serve clients. */
export const ensembleClientAddresses = ({ rows }: EnsembleConfig) =>
  rows.map(({ clientHost, clientPort }) => ({ host: unbracketedHost(clientHost), port: clientPort }))

/** Retries after every error until the client is closed or expired. The caller closes it on a timeout. */
async function readConfigWithRetries(client: ReturnType<typeof coordinator>) {
  for (;;) {
    try {
      return await client.getData('/zookeeper/config')
    } catch (error) {
      if (client.state === 'expired' || client.state === 'closed') throw error
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_PAUSE_MS))
  }
}
