import { expect, test } from 'vitest'
import type { Replica } from '../../../chain/state.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { asChainId, asEpoch, asIncarnation, asMillis, asSeq, asServerId } from '../../../protocol/ids.ts'
import { ReconfigurationLogger } from '../../../server/data/chain-host/reconfigurations.ts'

const [chain, self] = [asChainId('c0'), asServerId('n1')]

/** `servers` are the members, from the head to the tail. */
const config = ({ epoch, servers }: { epoch: number; servers: string[] }): ChainConfig => ({
  chain,
  epoch: asEpoch(epoch),
  members: servers.map((server) => ({
    server: asServerId(server),
    incarnation: asIncarnation(1),
    serving: true,
    leaving: false,
  })),
  joining: null,
  slots: [],
})

/** Creates the logger of the server n1. */
function createLogger() {
  const lines: { fields: object | string; text: string | undefined }[] = []
  const info = (fields: object | string, text?: string) => void lines.push({ fields, text })
  const output = { debug: () => {}, info, warn: () => {}, error: () => {} }
  const logger = new ReconfigurationLogger(self, output)
  /** Shows the logger a replica with this time, configuration, last seq and commit point. */
  const observe = (
    current: ChainConfig,
    { nowMs, last, commit }: Record<'nowMs' | 'last' | 'commit', number>,
  ) =>
    logger.observe({
      chain,
      config: current,
      nowMs: asMillis(nowMs),
      log: { last: asSeq(last), commit: { epoch: current.epoch, seq: asSeq(commit) } },
    } as unknown as Replica)
  /** Returns the lines that were logged since the last call. */
  const takeLines = () => lines.splice(0)
  return { takeLines, logger, observe }
}

test('the head logs a configuration at its first commit, with the servers, the reason and the stall', () => {
  const { takeLines, logger, observe } = createLogger()
  const before = config({ epoch: 3, servers: ['n1', 'n2', 'n3'] })
  const after = config({ epoch: 4, servers: ['n1', 'n3', 'n4'] })
  observe(before, { nowMs: 1000, last: 10, commit: 9 })
  observe(before, { nowMs: 1010, last: 10, commit: 10 })
  expect(takeLines()).toMatchObject([{ fields: { epoch: 3 } }])

  // More writes arrive but do not commit, because n2 has died.
  observe(before, { nowMs: 1100, last: 12, commit: 10 })
  observe(before, { nowMs: 3000, last: 13, commit: 10 })
  logger.rememberReason(after, 'the session of n2 has expired')
  observe(after, { nowMs: 3100, last: 13, commit: 10 })
  expect(takeLines()).toEqual([])

  observe(after, { nowMs: 3112, last: 13, commit: 12 })
  const fields = {
    event: 'reconfiguration',
    chain,
    epoch: 4,
    before: 'n1 -> n2 -> n3',
    after: 'n1 -> n3 -> n4',
    left: ['n2'],
    joined: ['n4'],
    why: 'the session of n2 has expired',
    writesStoodStillMs: 2102, // since the commit at 1010
    oldestWriteWaitedMs: 2012, // since the writes at 1100
  }
  const text =
    'c0, epoch 4: was n1 -> n2 -> n3, is n1 -> n3 -> n4; left: n2; joined: n4; ' +
    'because the session of n2 has expired; ' +
    'no write was committed for 2102 ms; the oldest pending write waited 2012 ms'
  expect(takeLines()).toEqual([{ fields, text }])

  // Later commits of the same epoch are not logged.
  observe(after, { nowMs: 4000, last: 14, commit: 14 })
  expect(takeLines()).toEqual([])
  expect(logger.configurationCount).toBe(2)
})

test('without a write, only the head logs a configuration, after five seconds or at the next one', () => {
  const { takeLines, logger, observe } = createLogger()
  observe(config({ epoch: 1, servers: ['n1', 'n2'] }), { nowMs: 0, last: 0, commit: 0 })
  logger.onTick(4999)
  expect(takeLines()).toEqual([])
  logger.onTick(5001)
  expect(takeLines()).toMatchObject([
    { text: 'c0, epoch 1: is n1 -> n2; no write was committed in this epoch so far' },
  ])

  // Epoch 2 is logged as soon as epoch 3 replaces it.
  const withOtherHead = config({ epoch: 3, servers: ['n2', 'n1'] })
  observe(config({ epoch: 2, servers: ['n1'] }), { nowMs: 6000, last: 0, commit: 0 })
  observe(withOtherHead, { nowMs: 6001, last: 0, commit: 0 })
  expect(takeLines()).toMatchObject([
    { text: 'c0, epoch 2: was n1 -> n2, is n1; left: n2; no write was committed in this epoch so far' },
  ])

  // In epoch 3, n1 is no longer the head. So it logs nothing, neither at a commit nor after the wait.
  observe(withOtherHead, { nowMs: 6002, last: 1, commit: 1 })
  logger.onTick(99_999)
  expect(takeLines()).toEqual([])
})
