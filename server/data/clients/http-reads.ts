import type { VersionedValue } from '../../../protocol/commands.ts'
import type { Key } from '../../../protocol/ids.ts'
import { rangesContainSlot, slotOfKey } from '../../../protocol/slots.ts'
import type { LocalReader } from '../../http/call.ts'
import type { DataServer } from '../data-server.ts'

/**
 * Connects the http listener to the fast path of this server's replicas. The reads go through a queue of the
 * scheduler, because the scheduler updates the replicas' clocks first. A lease must be checked against a time
 * after the read has arrived.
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
  // A forwarded http read reaches its replica through the native listener. Record this read there too, so
  // that the metrics count all http reads in the same way.
  const found = owner && local.readAtOnce(owner.chain, key, native.times)
  if (found) scheduler.spendBytes(found.value.length)
  return found
}
