import { expect, test } from 'vitest'
import type { Replica } from '../../../chain/state.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { asChainId, asEpoch, asIncarnation, asMillis, asSeq, asServerId } from '../../../protocol/ids.ts'
import { ReconfigurationLogger } from '../../../server/data/chain-host/reconfigurations.ts'

const [chain, self] = [asChainId('c0'), asServerId('n1')]

const config = (epoch: number, servers: string): ChainConfig => ({
  chain,
  epoch: asEpoch(epoch),
  members: servers.split(' ').map((server) => ({
    server: asServerId(server),
    incarnation: asIncarnation(1),
    serving: true,
    leaving: false,
  })),
  joining: null,
  slots: [],
})

function createLogger() {
  const reported: object[] = []
  const texts: string[] = []
  const info = (fields: object | string, text?: string) => {
    reported.push(fields as object)
    texts.push(text ?? '')
  }
  const log = { debug: () => {}, info, warn: () => {}, error: () => {} }
  const logger = new ReconfigurationLogger(self, log)
  /** Shows the logger a replica with this time, configuration, last seq and committed seq. */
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
  return { reported, texts, logger, observe }
}

test('the head reports each configuration after its first commit, with the servers, the reason and the length of the stall', () => {
  const { reported, texts, logger, observe } = createLogger()
  const [before, after] = [config(3, 'n1 n2 n3'), config(4, 'n1 n3 n4')]
  observe(before, { nowMs: 1000, last: 10, commit: 9 })
  observe(before, { nowMs: 1010, last: 10, commit: 10 })
  expect(reported).toHaveLength(1) // only the initial configuration is reported

  // More writes arrive but do not commit, because n2 has died.
  observe(before, { nowMs: 1100, last: 12, commit: 10 })
  observe(before, { nowMs: 3000, last: 13, commit: 10 })
  logger.rememberReason(after, 'the session of n2 has expired')
  observe(after, { nowMs: 3100, last: 13, commit: 10 })
  expect(reported).toHaveLength(1)

  observe(after, { nowMs: 3112, last: 13, commit: 12 })
  expect(reported[1]).toEqual({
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
  })
  expect(texts[1]).toBe(
    'c0, epoch 4: was n1 -> n2 -> n3, is n1 -> n3 -> n4; left: n2; joined: n4; because the session of n2 has expired; ' +
      'no write was committed for 2102 ms; the oldest pending write waited 2012 ms',
  )

  observe(after, { nowMs: 4000, last: 14, commit: 14 })
  expect(reported).toHaveLength(2)
  expect(logger.configurationCount).toBe(2)
})

test('without a write, only the head reports a configuration, after a while or at the next one', () => {
  const { reported, texts, logger, observe } = createLogger()
  observe(config(1, 'n1 n2'), { nowMs: 0, last: 0, commit: 0 })
  // The logger waits five seconds for a first commit.
  logger.onTick(4999)
  expect(reported).toHaveLength(0)
  logger.onTick(5001)
  expect(texts).toEqual(['c0, epoch 1: is n1 -> n2; no write was committed in this epoch so far'])

  // The next configuration ends that wait at once.
  observe(config(2, 'n1'), { nowMs: 6000, last: 0, commit: 0 })
  observe(config(3, 'n2 n1'), { nowMs: 6001, last: 0, commit: 0 })
  expect(texts[1]).toBe(
    'c0, epoch 2: was n1 -> n2, is n1; left: n2; no write was committed in this epoch so far',
  )

  // In epoch 3, n1 is no longer the head, so it reports nothing.
  observe(config(3, 'n2 n1'), { nowMs: 6002, last: 1, commit: 1 })
  logger.onTick(99_999)
  expect(reported).toHaveLength(2)
})
