import { sameBytes } from '../../chain/commands/evaluate.ts'
import type { ChainId } from '../../protocol/ids.ts'
import type { AbdOperation } from '../protocols/abd/core/state.ts'
import { AbdHost } from '../protocols/abd/host.ts'
import type { TaggedRegister } from '../protocols/leaderless/register.ts'
import { isHigherTag, sameTag } from '../protocols/leaderless/tag.ts'
import { GenericGroupObserver } from './generic-group-observer.ts'
import { assertInvariant } from './rules/violation.ts'

/** Observes ABD groups. Whenever an operation succeeds, it looks at the key's register at every member. */
export class AbdObserver extends GenericGroupObserver {
  /** Begins to watch the replicas that a server has opened. */
  override checkAfterEvent(serverName: string): void {
    const server = this.servers.find((one) => one.name === serverName)
    for (const chain of this.logs.keys()) {
      const host = server?.hosted(chain)
      if (host instanceof AbdHost)
        host.outbox.onSuccess ??= (operation) => this.#check(serverName, host, operation)
    }
  }

  #check(
    serverName: string,
    { chain, config, abd }: AbdHost,
    { key, register, isWrite }: AbdOperation,
  ): void {
    if (abd === null || config === null) return
    const describeOperation = () =>
      `${isWrite ? 'a write' : 'a read'} of "${key}" with ${JSON.stringify(register.tag)}`
    // A member that is down is left out, because its registers cannot be seen.
    const syncedRegisters = config.members.flatMap(
      ({ server }) => this.#hostAt(server, chain)?.registers.synced(key) ?? [],
    )
    checkOneValuePerTag(serverName, register, syncedRegisters, describeOperation)
    // Without the write-back, reads break this invariant by design. The checker reports the stale reads.
    if (!isWrite && !abd.writesBack) return
    // A holder is a member that has synced this tag or a higher one. A member that is down counts as one.
    const holderCount =
      abd.memberCount - syncedRegisters.filter(({ tag }) => isHigherTag(register.tag, tag)).length
    assertInvariant(
      'SyncedAtMajority',
      holderCount >= abd.majority,
      serverName,
      () => `${describeOperation()} ends with ${holderCount} holders`,
    )
  }

  #hostAt(serverId: string, chain: ChainId): AbdHost | null {
    const host = this.servers.find((server) => server.id === serverId)?.hosted(chain)
    return host instanceof AbdHost ? host : null
  }
}

function checkOneValuePerTag(
  serverName: string,
  register: TaggedRegister,
  syncedRegisters: readonly TaggedRegister[],
  describeOperation: () => string,
): void {
  const differs = ({ tag, value }: TaggedRegister) =>
    sameTag(tag, register.tag) && !isSameValue(value, register.value)
  assertInvariant(
    'OneValuePerTag',
    !syncedRegisters.some(differs),
    serverName,
    () => `a member has another value than ${describeOperation()}`,
  )
}

const isSameValue = (a: Uint8Array | null, b: Uint8Array | null): boolean =>
  a === null || b === null ? a === b : sameBytes(a, b)
