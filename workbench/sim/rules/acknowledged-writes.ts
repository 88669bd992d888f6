import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { isReservedKey } from '../../../protocol/collections.ts'
import { type Entry, entryVersion } from '../../../protocol/entry.ts'
import { assertInvariant } from './violation.ts'

/** Whether an entry changes a key for a client. The deletion of an expired key has that key's time. */
export const changesKeyForClient = ({ writes, copied }: Entry): boolean =>
  copied === undefined &&
  writes.some(
    ({ key, value, expiresAtWallMs }) => !isReservedKey(key) && (value !== null || expiresAtWallMs === 0),
  )

/** Checks the invariant AckOnTwoDisks in one chain, by the answers that its servers really send. */
export class AcknowledgedWrites {
  /** The committed writes by their versions, each with the configuration in which it was first committed. */
  readonly #committed = new Map<number, { readonly entry: Entry; readonly config: ChainConfig | null }>()
  /** The newest write that was acknowledged while the chain needed two copies. */
  #newest: Entry | null = null

  onCommitted(entry: Entry, config: ChainConfig | null): void {
    if (changesKeyForClient(entry)) this.#committed.set(entryVersion(entry), { entry, config })
  }

  /** The server `who`, which obeys `config`, tells a client that the write with this version has happened. */
  onAcknowledged(version: number, config: ChainConfig | null, who: string): void {
    const write = this.#committed.get(version)
    if (write === undefined || !config?.needsTwoCopies) return
    const { entry } = write
    const isOnOneDisk = config.lone !== undefined && config.lone.since === write.config?.lone?.since
    assertInvariant(
      'AckOnTwoDisks',
      !isOnOneDisk,
      who,
      () => `acknowledges entry ${entry.seq} as a lone member`,
    )
    if (entry.seq > (this.#newest?.seq ?? 0)) this.#newest = entry
  }

  /** The chain goes on with only its first `keptCount` entries, although at most one disk was harmed. */
  checkKept(keptCount: number, who: string): void {
    const seq = this.#newest?.seq ?? 0
    assertInvariant(
      'AckOnTwoDisks',
      seq <= keptCount,
      who,
      () => `serves without the acknowledged entry ${seq}`,
    )
  }

  /** An operator's reset may lose acknowledged writes. */
  onReset(): void {
    this.#newest = null
  }
}
