import { expect, test } from 'vitest'
import { asChainId, asEpoch, asIncarnation, asServerId } from '../../../protocol/ids.ts'
import { DataServer } from '../../../server/data/data-server.ts'
import { CRAQ } from '../../support/protocols.ts'
import { environmentWithoutDisk } from '../../support/solo-server.ts'

const id = asServerId('n1')
const incarnation = asIncarnation(1)
const unexpected = (error: unknown) => {
  throw error
}

/** Returns a server whose machine is suspended just before a chosen reading of its clock. */
function start() {
  const clock = {
    readingsUntilSleep: Number.POSITIVE_INFINITY,
    wallMs: 0,
    wokeAtMs: Number.NEGATIVE_INFINITY,
    nowMs: () => {
      if (--clock.readingsUntilSleep === 0) clock.wokeAtMs = 1_000
      return 1_000
    },
  }
  const options = { id, incarnation, clusterId: 'c', protocol: CRAQ, onStorageFailed: unexpected }
  const server = new DataServer(
    { ...options, fsync: 'sync', onReport: () => {} },
    { ...environmentWithoutDisk(unexpected), clock, atIterationEnd: () => {} },
  )
  const open = (chain: string) =>
    server.learnConfig({
      chain: asChainId(chain),
      epoch: asEpoch(1),
      members: [{ server: id, incarnation, serving: true, leaving: false }],
      joining: null,
      slots: [],
    })
  return { clock, server, open }
}

test.each([1, 2, 3, 4])(
  'ReadUnderLease: no replica keeps a lease if the machine sleeps while it is handed out (reading %i)',
  async (reading) => {
    const { clock, server, open } = start()
    await open('c0')
    await open('c1')
    clock.readingsUntilSleep = reading
    // The lease was requested at 990, before the suspension, and would last until 1,200.
    server.renewLease(1_200, 990)
    await open('c2')
    expect(clock.wokeAtMs).toBe(1_000)
    expect(server.replicas.statuses.map(({ isLeaseValid }) => isLeaseValid)).toEqual([false, false, false])
  },
)
