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
  const stories = new ReconfigurationLogger(self, log)
  /** Shows the logger a replica with this time, configuration, last seq and committed seq. */
  const observe = (nowMs: number, of: ChainConfig, last: number, commit: number) =>
    stories.observe({
      chain,
      config: of,
      nowMs: asMillis(nowMs),
      log: { last: asSeq(last), commit: { epoch: of.epoch, seq: asSeq(commit) } },
    } as unknown as Replica)
  return { reported, texts, stories, observe }
}

test('the head reports each configuration after its first commit, with the servers, the reason and the length of the stall', () => {
  const { reported, texts, stories, observe } = createLogger()
  const [before, after] = [config(3, 'n1 n2 n3'), config(4, 'n1 n3 n4')]
  observe(1000, before, 10, 9)
  observe(1010, before, 10, 10)
  expect(reported).toHaveLength(1) // only the initial configuration is reported
  observe(1100, before, 12, 10) // Two more writes arrive but do not commit, because n2 has died.
  observe(3000, before, 13, 10)
  stories.rememberReason(after, 'the session of n2 has expired')
  observe(3100, after, 13, 10)
  expect(reported).toHaveLength(1)
  observe(3112, after, 13, 12)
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
      'no write was committed for 2102 ms; the oldest that was under way waited 2012 ms',
  )
  observe(4000, after, 14, 14)
  expect(reported).toHaveLength(2)
  expect(stories.count).toBe(2)
})

test('without a write, only the head reports a configuration, after a while or at the next one', () => {
  const { reported, texts, stories, observe } = createLogger()
  observe(0, config(1, 'n1 n2'), 0, 0)
  stories.tick(4999)
  expect(reported).toHaveLength(0)
  stories.tick(5001)
  expect(texts).toEqual(['c0, epoch 1: is n1 -> n2; no write was committed in it so far'])
  observe(6000, config(2, 'n1'), 0, 0)
  observe(6001, config(3, 'n2 n1'), 0, 0)
  expect(texts[1]).toBe('c0, epoch 2: was n1 -> n2, is n1; left: n2; no write was committed in it so far')
  observe(6002, config(3, 'n2 n1'), 1, 1)
  stories.tick(99_999)
  expect(reported).toHaveLength(2)
})
