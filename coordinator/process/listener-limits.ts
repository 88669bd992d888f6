import { DEFAULT_PACKET_BYTES_MAX } from '../../protocol/zookeeper/packet-splitter.ts'
import { SUPERUSER } from '../znodes/identities.ts'
import { DEFAULT_FOUR_LETTER_WORDS } from '../zookeeper/four-letter-words.ts'
import type { ListenerLimits } from '../zookeeper/zookeeper-listener.ts'
import type { CoordinatorMemberSettings } from './options.ts'

const DEFAULT_ZOOKEEPER_TICK_MS = 500
/**
 * The default upper limit of a session timeout is 20 ticks, as in ZooKeeper, but never less than this. With
 * ZooKeeper's usual tick, 20 ticks are 40 s. With our shorter tick they would be too little: programs such as
 * Patroni ask for 30 s, and do not check what they were granted.
 */
const MAX_SESSION_TIMEOUT_FLOOR_MS = 40_000
/** A session timeout is a signed 32-bit number on the wire. */
const INT_MAX = 0x7fffffff

// `CoordinatorMemberSettings` describes the settings that these defaults belong to.
export const DEFAULT_MAX_CLIENT_CONNECTIONS = 60
/** This many sessions take 100 MB of memory. */
const DEFAULT_SESSIONS_MAX = 200_000
const DEFAULT_SLOW_CLIENT_MS = 30_000
const DEFAULT_HELD_BYTES_MAX = 256 * 1024 * 1024

/** Returns the shortest and the longest session timeout that clients are granted. */
export function sessionTimeoutBounds(
  settings: Pick<
    CoordinatorMemberSettings,
    'zookeeperTickMs' | 'minSessionTimeoutMs' | 'maxSessionTimeoutMs'
  >,
): ListenerLimits['sessionTimeout'] {
  const { zookeeperTickMs: tickMs = DEFAULT_ZOOKEEPER_TICK_MS } = settings
  const {
    minSessionTimeoutMs = 2 * tickMs,
    maxSessionTimeoutMs = Math.max(20 * tickMs, MAX_SESSION_TIMEOUT_FLOOR_MS),
  } = settings
  return { minMs: Math.min(minSessionTimeoutMs, INT_MAX), maxMs: Math.min(maxSessionTimeoutMs, INT_MAX) }
}

/** Returns the settings of the ZooKeeper listener, with the defaults filled in. */
export function zookeeperListenerLimits(
  settings: CoordinatorMemberSettings,
): ListenerLimits & { readonly tickMs: number } {
  const tickMs = settings.zookeeperTickMs ?? DEFAULT_ZOOKEEPER_TICK_MS
  return {
    tickMs,
    sessionTimeout: sessionTimeoutBounds(settings),
    maxClientConnections: settings.maxClientConnections ?? DEFAULT_MAX_CLIENT_CONNECTIONS,
    outsideConnections: settings.outsideConnections,
    packetBytesMax: settings.packetBytesMax ?? DEFAULT_PACKET_BYTES_MAX,
    fourLetterWords: settings.fourLetterWords ?? DEFAULT_FOUR_LETTER_WORDS,
    superDigest: settings.superDigest ?? null,
    trusted: [...(settings.trusted ?? []), ...(settings.superDigest === undefined ? [] : [SUPERUSER])],
    checkTicket: settings.checkTicket,
    onTicketLogin: settings.onTicketLogin,
    describeChanges: settings.describeChanges,
    restrictsApplications: settings.restrictsApplications ?? false,
    extendedTypesEnabled: settings.extendedTypesEnabled ?? true,
    heldBytesMax: settings.heldBytesMax ?? DEFAULT_HELD_BYTES_MAX,
    sessionsMax: settings.sessionsMax ?? DEFAULT_SESSIONS_MAX,
    slowClientMs: settings.slowClientMs ?? DEFAULT_SLOW_CLIENT_MS,
  }
}
