/** The lines that a data server adds to the trace. */

import type { MessageBatch } from '../../../protocol/codec/batch.ts'
import { isChainMessage } from '../../../protocol/peer-messages.ts'
import type { DataServer } from '../../../server/data/data-server.ts'
import type { SimProcess } from '../kernel/process.ts'

/** Adds a line to the trace for each new or renewed lease of this incarnation. */
export function addLeasesToTrace(server: DataServer, process: SimProcess): void {
  const { trace, scheduler } = process.kernel
  const renewLease = server.renewLease.bind(server)
  server.renewLease = (untilMs, sentAtMs) => {
    const describeLease = () =>
      `lease until ${untilMs.toFixed(3)} ms, its clock shows ${process.nowMs().toFixed(3)} ms`
    trace.remark(scheduler.nowUs, process.name, describeLease)
    renewLease(untilMs, sentAtMs)
  }
}

export function describeMessageBatch(batch: MessageBatch): string {
  if (batch.type === 'chain')
    return batch.items
      .map(
        ({ chain, message }) =>
          `${chain} ${message.type}${isChainMessage(message) ? `/${message.epoch}` : ''}`,
      )
      .join(', ')
  return batch.messages.map((message) => `${message.type} ${message.call}`).join(', ')
}
