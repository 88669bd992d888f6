import type { VersionedValue } from '../../../protocol/commands.ts'
import type { Key } from '../../../protocol/ids.ts'
import { rangesContainSlot, slotOfKey } from '../../../protocol/slots.ts'
import type { LocalReader } from '../../http/call.ts'
import type { DataServer } from '../data-server.ts'

/**
 * Connects the http listener to the fast path of this server's replicas. Its reads share one queue of the
 * scheduler, which updates the replicas' clocks after a read has arrived and before it runs.
 */
export function createLocalReader(server: DataServer): LocalReader {
  const queue = server.scheduler.queue()
  return (key) => new Promise((resolve) => queue.add(() => resolve(readAtOnce(server, key))))
}

/** @returns the value, null if the key is absent, or undefined if the read must be forwarded. */
function readAtOnce(server: DataServer, key: Key): VersionedValue | null | undefined {
  const { view, local, native, scheduler } = server
  const slot = slotOfKey(key)
  const owner = view.map.chains.find(({ slots }) => rangesContainSlot(slots, slot))
  // The metrics of the replicas count an HTTP request as a native one, whether or not it was forwarded.
  const found = owner && local.readAtOnce(owner.chain, key, native.times)
  if (found) scheduler.spendBytes(found.value.length)
  return found
}
