import type { ChainConfig, Member } from '../../../protocol/chain-config.ts'
import type { LogPosition } from '../../../protocol/ids.ts'
import { assertInvariant } from './violation.ts'

/**
 * AckAfterDurable: when a server first commits an entry, every member of its configuration would still hold
 * the entry after a power cut of all servers.
 *
 * @param survivesAt - whether this member would keep the entry. It is also true for an incarnation that has
 * ended, because the members of a newer configuration are then responsible for the entry.
 */
export function checkEntrySurvivesPowerCut(
  entry: LogPosition,
  who: string,
  config: Pick<ChainConfig, 'members'> | null,
  survivesAt: (member: Member) => boolean,
): void {
  for (const member of config?.members ?? [])
    assertInvariant(
      'AckAfterDurable',
      survivesAt(member),
      who,
      () => `commits ${entry.epoch}/${entry.seq}; ${member.server} might lose it in a power cut`,
    )
}
