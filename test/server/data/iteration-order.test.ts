/**
 * Tests the order of a data server's actions at the end of an iteration of its event loop. Durability depends
 * on this order.
 */

import { expect, test } from 'vitest'
import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import { asChainId, asEpoch, asIncarnation, asKey, asServerId, NO_SEQ } from '../../../protocol/ids.ts'
import { SLOT_COUNT } from '../../../protocol/slots.ts'
import { DataServer } from '../../../server/data/data-server.ts'
import type { FsyncPolicy } from '../../../storage/wal/wal.ts'
import { CRAQ } from '../../support/protocols.ts'
import { environmentWithoutDisk } from '../../support/solo-server.ts'

const [n1, n2] = [asServerId('n1'), asServerId('n2')]
const c0 = asChainId('c0')
const member = (server: typeof n1) =>
  ({ server, incarnation: asIncarnation(1), serving: true, leaving: false }) as const
const unexpected = (error: unknown) => {
  throw error
}

/** Starts n1, which records what it stores and sends. The caller ends each iteration of its event loop. */
function startRecordingServer(fsync: FsyncPolicy) {
  const actions: string[] = []
  const ends: (() => void)[] = []
  const environment = environmentWithoutDisk(unexpected)
  const server = new DataServer(
    {
      id: n1,
      incarnation: asIncarnation(1),
      clusterId: 'c',
      fsync,
      protocol: CRAQ,
      onReport: () => {},
      onStorageFailed: unexpected,
    },
    {
      ...environment,
      atIterationEnd: (end) => ends.push(end),
      savedState: {
        options: null,
        configurations: [],
        learn: ({ epoch }, onStored) =>
          queueMicrotask(() => {
            actions.push(`store epoch ${epoch}`)
            onStored()
          }),
      },
      openWal: (events) => {
        const { wal, ...rest } = environment.openWal(events)
        const write = () => {
          actions.push('write the log')
          wal.write()
        }
        return { wal: { ...wal, write }, ...rest }
      },
    },
  )
  server.listen(
    {
      toServer: (to, items) => actions.push(...items.map(({ message }) => `${message.type} to ${to}`)),
      toClient: () => true,
      flush: () => actions.push('flush the messages'),
      setAddress: () => {},
      close: () => Promise.resolve(),
    },
    null,
  )
  const endIteration = () => {
    for (const end of ends.splice(0)) end()
  }
  return { server, actions, endIteration }
}

/**
 * Returns the actions of n1, the head of the chain n1 -> n2. It learns its configuration, accepts the link to
 * n2 and receives a write. Then one iteration ends. No `answer` is expected, because n2 never sends an ack.
 */
async function actionsInOneIteration(fsync: FsyncPolicy): Promise<string[]> {
  const { server, actions, endIteration } = startRecordingServer(fsync)
  server.renewLease(Number.MAX_SAFE_INTEGER)
  server.learnServer({
    server: n2,
    incarnation: asIncarnation(1),
    host: 'n2',
    port: 1,
    httpPort: 1,
    zone: '',
    dataId: 'n2',
    holds: {},
    draining: false,
  })

  const configApplied = server.learnConfig({
    chain: c0,
    epoch: asEpoch(3),
    members: [member(n1), member(n2)],
    joining: null,
    slots: [[0, SLOT_COUNT - 1]],
  })

  // The successor n2 has an empty log, and asks for a link.
  const emptyLog = { epoch: asEpoch(0), seq: NO_SEQ }
  const message: ChainMessage = {
    type: 'link-request',
    epoch: asEpoch(3),
    incarnation: asIncarnation(1),
    attempt: 1,
    last: emptyLog,
    commit: emptyLog,
    transfer: 0,
  }
  server.incoming.onBatch(n2, { type: 'chain', items: [{ chain: c0, message }] })
  // There is no replica yet, because the configuration is not stored yet. The request of n2 waits for it.
  expect(server.hosted(c0)).toBeNull()
  await configApplied

  const key = asKey('k')
  server.local.write(c0, { type: 'increment', key, by: 1 }, () => actions.push('answer'))
  endIteration()
  const actionsBeforeStop = [...actions]
  await server.stop()
  return actionsBeforeStop
}

test('StoredBeforeObeyed: the configuration is stored first, and entries are sent before their fdatasync', async () => {
  expect(await actionsInOneIteration('sync')).toEqual([
    'store epoch 3',
    'link-accept to n2',
    'append to n2',
    'flush the messages',
    'write the log', // this also begins the fdatasync
  ])
})

test('without fdatasync, the log is written before any message is sent', async () => {
  const [first, second, ...later] = await actionsInOneIteration('never')
  expect([first, second]).toEqual(['store epoch 3', 'write the log'])
  expect(later).toContain('append to n2')
})
