/**
 * `driver.ending(id)` is the type of an operation's result, its error code and outcome, or `open` while it is
 * pending. `@a` and `@b` are the client's seed addresses, and `draw` replaces its random numbers. The chain
 * is n1 (head), n2, n3 (tail).
 */
import { describe, expect, test } from 'vitest'
import { CLIENT_TICK_MS, DEFAULT_CLIENT_LIMITS } from '../../../client/core/limits.ts'
import type { ReadPolicy } from '../../../client/core/read-policy.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { asSeq } from '../../../protocol/ids.ts'
import { fakeChain, fakeMap } from '../../support/fake-server.ts'
import { Driver, type Sent } from './driver.ts'

const chain = fakeChain({ chain: 'c0', servers: ['n1', 'n2', 'n3'] })
const map = fakeMap([chain])
const { tryTimeoutMs } = DEFAULT_CLIENT_LIMITS
const eventual = { type: 'eventual' } as const
/** With this random number, the policy `nearest` never tries a slower replica to measure it again. */
const neverExplore = () => 0.99

/** Takes the sent requests, and returns the first. Requests for the cluster map do not count. */
const takeRequest = (driver: Driver): Sent => driver.takeRequests()[0] ?? expect.fail('no request was sent')

/** Runs reads one after another, and returns the server of each. `latencyMs` gives each server's delay. */
function serversOfReads(
  driver: Driver,
  policy: ReadPolicy,
  count: number,
  latencyMs: Record<string, number> = {},
): string[] {
  return Array.from({ length: count }, () => {
    driver.get({ policy })
    const sent = takeRequest(driver)
    driver.nowMs += latencyMs[sent.to] ?? 1
    driver.answerRead(sent)
    return sent.to
  })
}

type MemberChange = Partial<ChainConfig['members'][number]>

const chainWithMember = (server: string, change: MemberChange): ChainConfig => ({
  ...chain,
  members: chain.members.map((member) => (member.server === server ? { ...member, ...change } : member)),
})

const clientWithMember = (server: string, change: MemberChange) =>
  Driver.knowing(fakeMap([chainWithMember(server, change)]))

describe('read policies', () => {
  test('`spread` uses all replicas in rotation', () => {
    const seen = serversOfReads(Driver.knowing(map), 'spread', 6)
    expect(seen.slice(0, 3).sort()).toEqual(['n1', 'n2', 'n3'])
    expect(seen.slice(3)).toEqual(seen.slice(0, 3))
  })

  test('`spread`: with many reads in flight, a batch goes to one replica, which changes every 20 ms', () => {
    const driver = Driver.knowing(map)
    /** Sends a batch of reads, and returns the replicas that got them. */
    const batch = () => {
      driver.nowMs += 20
      for (let i = 0; i < 32; i++) driver.get()
      return [...new Set(driver.takeRequests().map(({ to }) => to))]
    }
    batch() // only after this batch are many reads in flight
    expect([batch(), batch(), batch()].sort()).toEqual([['n1'], ['n2'], ['n3']])
  })

  // A small batch stays at one replica only if reads take less than `STAY_LATENCY_MS_MAX` of routing.ts.
  test.each([
    { speed: 'fast', latencyMs: 7, replicas: 1 },
    { speed: 'slow', latencyMs: 15, replicas: 3 },
  ])(
    '`spread`: a batch of four reads goes to $replicas of the replicas if they are $speed',
    ({ latencyMs, replicas }) => {
      const driver = Driver.knowing(map)
      let sent: Sent[] = []
      // The client needs many batches to learn the latency. Only the last batch is checked.
      for (let i = 0; i < 200; i++) {
        for (let read = 0; read < 4; read++) driver.get()
        sent = driver.takeRequests()
        driver.nowMs += latencyMs
        for (const request of sent) driver.answerRead(request)
      }
      // The first read of a batch is alone in flight, so it may have chosen the replica for the others.
      expect(new Set(sent.slice(1).map(({ to }) => to)).size).toBe(replicas)
    },
  )

  describe('`spread`: one read at a time', () => {
    /** The latency of each replica in ms. */
    const QUICK = { n1: 0.125, n2: 0.125, n3: 0.125 }
    /** A client stays at a replica for 20 ms, which is this many quick reads. */
    const READS_PER_STAY = 160
    function countsOf(seen: string[]) {
      const count = (name: string) => seen.filter((to) => to === name).length
      return { n1: count('n1'), n2: count('n2'), n3: count('n3') }
    }

    test('quick reads stay at each replica for 20 ms', () => {
      const seen = serversOfReads(Driver.knowing(map), 'spread', 3 * READS_PER_STAY, QUICK)
      expect(seen).toEqual(['n1', 'n2', 'n3'].flatMap((name) => Array(READS_PER_STAY).fill(name)))
    })

    test('clients that start together stay at different replicas', () => {
      // A client's random number chooses its first replica, among 1,000 positions of the rotation. Here
      // client `i` begins at position `i`. So ten clients begin at each replica, and make ten reads each.
      const clients = Array.from({ length: 30 }, (_, i) =>
        Driver.knowing(map, { draw: () => (i + 0.5) / 1000 }),
      )
      const seen = clients.flatMap((driver) => serversOfReads(driver, 'spread', 10, QUICK))
      expect(countsOf(seen)).toEqual({ n1: 100, n2: 100, n3: 100 })
    })

    test('the client goes to the next replica after a pause of 2 ms', () => {
      const driver = Driver.knowing(map)
      const seen = [1, 2, 3].flatMap(() => {
        driver.nowMs += 2
        return serversOfReads(driver, 'spread', 2, QUICK)
      })
      expect(countsOf(seen)).toEqual({ n1: 2, n2: 2, n3: 2 })
    })

    test('the client leaves a slow replica after one read', () => {
      const seen = serversOfReads(Driver.knowing(map), 'spread', 2 * READS_PER_STAY + 1, { ...QUICK, n2: 2 })
      expect(countsOf(seen)).toEqual({ n1: READS_PER_STAY, n2: 1, n3: READS_PER_STAY })
    })

    test('the client leaves a frozen replica, and avoids it', () => {
      const driver = Driver.knowing(map)
      serversOfReads(driver, 'spread', 10, QUICK)
      driver.get()
      const frozen = takeRequest(driver).to
      // After two ticks of silence, the client also sends the read to another replica.
      driver.after(CLIENT_TICK_MS)
      driver.after(CLIENT_TICK_MS)
      driver.answerRead(takeRequest(driver))
      expect(serversOfReads(driver, 'spread', 3 * READS_PER_STAY, QUICK)).not.toContain(frozen)
    })

    test('a read that is refused tries every replica', () => {
      const driver = Driver.knowing(map)
      serversOfReads(driver, 'spread', 10, QUICK)
      driver.get()
      const asked = [1, 2, 3].map(() => {
        const sent = takeRequest(driver)
        driver.fails(sent, 'NOT_SERVING')
        return sent.to
      })
      expect(countsOf(asked)).toEqual({ n1: 1, n2: 1, n3: 1 })
    })
  })

  test('`spread` skips members that do not serve yet or are leaving', () => {
    expect(new Set(serversOfReads(clientWithMember('n3', { serving: false }), 'spread', 6))).toEqual(
      new Set(['n1', 'n2']),
    )
    expect(new Set(serversOfReads(clientWithMember('n1', { leaving: true }), 'spread', 6))).toEqual(
      new Set(['n2', 'n3']),
    )
  })

  test('`head` reads at the head, and at another member after the connection to the head breaks', () => {
    const driver = Driver.knowing(map)
    expect(serversOfReads(driver, 'head', 2)).toEqual(['n1', 'n1'])
    driver.down('n1')
    expect(serversOfReads(driver, 'head', 1)).not.toContain('n1')
  })

  test('`tail` reads at the last member that serves (plain chain replication)', () => {
    expect(serversOfReads(Driver.knowing(map), 'tail', 3)).toEqual(['n3', 'n3', 'n3'])
    expect(serversOfReads(clientWithMember('n3', { serving: false }), 'tail', 2)).toEqual(['n2', 'n2'])
  })

  test('`no-tail` avoids the tail, unless it is the only member (CRAQ §2.3)', () => {
    expect(new Set(serversOfReads(Driver.knowing(map), 'no-tail', 6))).toEqual(new Set(['n1', 'n2']))
    expect(
      serversOfReads(Driver.knowing(fakeMap([fakeChain({ chain: 'c0', servers: ['n1'] })])), 'no-tail', 2),
    ).toEqual(['n1', 'n1'])
  })

  test('`nearest` reads at the fastest replica, once each has been asked', () => {
    const driver = Driver.knowing(map, { draw: neverExplore })
    const seen = serversOfReads(driver, 'nearest', 10, { n1: 9, n2: 2, n3: 5 })
    expect(seen.slice(0, 3).sort()).toEqual(['n1', 'n2', 'n3'])
    expect(new Set(seen.slice(3))).toEqual(new Set(['n2']))
  })

  test('`nearest` prefers the client’s zone, although a replica elsewhere is faster', () => {
    const zoned = fakeMap([chain], { n1: 'east', n2: 'west', n3: 'west' })
    const driver = Driver.knowing(zoned, { zone: 'east', draw: neverExplore })
    expect(new Set(serversOfReads(driver, 'nearest', 5, { n1: 50, n2: 1 }))).toEqual(new Set(['n1']))
  })

  describe('a client that knows its site', () => {
    const SITE_OF: Record<string, string> = { n1: 'europe', n2: 'europe', n3: 'asia' }
    const addresses = Object.entries(map.addresses).map(([server, address]) => [
      server,
      { ...address, site: SITE_OF[server] },
    ])
    const clientIn = (site: string) =>
      Driver.knowing({ ...map, addresses: Object.fromEntries(addresses) }, { site, draw: neverExplore })

    test('reads there, even if a replica elsewhere is faster', () => {
      expect(new Set(serversOfReads(clientIn('europe'), 'spread', 6))).toEqual(new Set(['n1', 'n2']))
      expect(new Set(serversOfReads(clientIn('asia'), 'nearest', 6, { n3: 50 }))).toEqual(new Set(['n3']))
    })

    test('reads at all replicas if its site has none', () => {
      expect(new Set(serversOfReads(clientIn('africa'), 'spread', 6))).toEqual(new Set(['n1', 'n2', 'n3']))
    })

    test('follows the policy `tail` to another site', () => {
      expect(serversOfReads(clientIn('europe'), 'tail', 1)).toEqual(['n3'])
    })

    test('reads elsewhere if the replica of its site refuses', () => {
      const driver = clientIn('asia')
      driver.get()
      for (const sent of driver.takeRequests()) driver.fails(sent, 'NOT_SERVING')
      expect(driver.takeRequests().map(({ to }) => to)).toEqual([expect.stringMatching(/n1|n2/)])
    })
  })
})

describe('retries', () => {
  test('after NOT_SERVING, a read tries each other replica at once, and then pauses', () => {
    const driver = Driver.knowing(map)
    const id = driver.get()
    const asked: string[] = []
    for (let i = 0; i < 3; i++) {
      const sent = takeRequest(driver)
      asked.push(sent.to)
      driver.fails(sent, 'NOT_SERVING')
    }
    expect(asked.sort()).toEqual(['n1', 'n2', 'n3'])
    expect(driver.takeRequests()).toEqual([])
    driver.after(DEFAULT_CLIENT_LIMITS.backoffFirstMs)
    expect(driver.takeRequests()).toHaveLength(1)
    expect(driver.ending(id)).toBe('open')
  })

  test('after a lost connection, a read tries another replica at once, and the first is avoided for a while', () => {
    const driver = Driver.knowing(map)
    const id = driver.get()
    const first = takeRequest(driver)
    driver.down(first.to)
    const second = takeRequest(driver)
    expect(second.to).not.toBe(first.to)
    driver.answerRead(second)
    expect(driver.ending(id)).toBe('values')
    expect(serversOfReads(driver, 'spread', 6)).not.toContain(first.to)
    driver.nowMs += DEFAULT_CLIENT_LIMITS.suspectMs
    expect(serversOfReads(driver, 'spread', 6)).toContain(first.to)
  })

  test('without a reply in time, a read tries another replica, but a late reply still counts', () => {
    const driver = Driver.knowing(map)
    const id = driver.get()
    const first = takeRequest(driver)
    driver.after(tryTimeoutMs - 1)
    expect(driver.takeRequests()).toEqual([])
    driver.after(1)
    const second = takeRequest(driver)
    expect(second.to).not.toBe(first.to)
    driver.answerRead(first)
    expect(driver.ending(id)).toBe('values')
    driver.answerRead(second) // the driver would throw if this answer ended the read a second time
  })

  test('a read fails at its deadline, and names what was tried', () => {
    const driver = Driver.knowing(map)
    const id = driver.get({ timeoutMs: 500, key: 'user:42' })
    expect(takeRequest(driver).to).toBe('n1')
    driver.after(500)
    expect(driver.ending(id)).toBe('TIMEOUT definite')
    expect(driver.errors.get(id)?.message).toBe(
      'get "user:42": no reply from n1 (advertised at 127.0.0.1:7001) in 500 ms',
    )
  })

  test('a write reply to a read is ignored', () => {
    const driver = Driver.knowing(map)
    const id = driver.get()
    const sent = takeRequest(driver)
    const result = { type: 'written', version: asSeq(1), number: null } as const
    driver.reply(sent.to, { type: 'write-reply', call: sent.message.call, result })
    expect(driver.ending(id)).toBe('open')
  })
})

describe('`atLeast`, the lowest seq that a replica must have to answer a read', () => {
  const SESSION_ID = 100
  /** `Driver.inSession` opens the session at the seq that becomes its id, and then makes one write. */
  const LAST_WRITE_SEQ = SESSION_ID + 1

  /** Makes a read, and returns its `atLeast`. The answer has the seq 0, so the client learns no newer one. */
  const seqDemandedByRead = (driver: Driver, options: Parameters<Driver['get']>[0]) => {
    driver.get(options)
    const sent = takeRequest(driver)
    if (sent.message.type !== 'read') throw new Error('no read was sent')
    driver.answerRead(sent, { at: 0 })
    return sent.message.options.atLeast
  }

  test('a weak read demands the highest seq seen, and a strong read demands none', () => {
    const driver = Driver.inSession(map, SESSION_ID)
    expect(seqDemandedByRead(driver, { consistency: eventual })).toBe(LAST_WRITE_SEQ)
    expect(seqDemandedByRead(driver, { consistency: { type: 'strong' } })).toBe(0)

    const readSeq = 500
    driver.get()
    driver.answerRead(takeRequest(driver), { at: readSeq })
    const consistency = { type: 'bounded-versions', maxVersions: 2 } as const
    expect(seqDemandedByRead(driver, { consistency })).toBe(readSeq)
  })

  test('weak reads demand an uncommitted seq, and fall back to the committed one after a timeout', () => {
    const driver = Driver.inSession(map, SESSION_ID)
    driver.get({ consistency: eventual })
    const uncommittedSeq = 900
    driver.answerRead(takeRequest(driver), { at: uncommittedSeq, committed: false })
    driver.get({ consistency: eventual })
    expect(driver.takeRequests()[0]?.message).toMatchObject({ options: { atLeast: uncommittedSeq } })
    driver.after(tryTimeoutMs)
    expect(driver.takeRequests()[0]?.message).toMatchObject({ options: { atLeast: LAST_WRITE_SEQ } })
  })
})

// `driver.released` lists the connections that the client has closed. `driver.addresses` lists the servers
// whose addresses it has newly learned.
describe('the map', () => {
  test('is requested from each seed address until one answers, and that connection is then closed', () => {
    const driver = new Driver()
    driver.step({ type: 'start' })
    const first = driver.takeOne()
    expect(first).toMatchObject({ to: '@a', message: { type: 'map-request' } })
    driver.down('@a')
    expect(driver.sent).toEqual([])
    driver.after(DEFAULT_CLIENT_LIMITS.mapPauseMs)
    const second = driver.takeOne()
    expect(second.to).toBe('@b')
    driver.reply('@b', { type: 'map-reply', call: second.message.call, map })
    expect(driver.released).toEqual(['@b'])
    expect(driver.addresses.sort()).toEqual(['n1', 'n2', 'n3'])
  })

  test('the connection to a seed address that answers late is closed, too', () => {
    const driver = new Driver()
    driver.step({ type: 'start' })
    const first = driver.takeOne()
    driver.after(tryTimeoutMs + 100) // the request to `@a` times out
    expect(driver.takeOne().to).toBe('@b')
    driver.reply('@a', { type: 'map-reply', call: first.message.call, map })
    expect(driver.released).toEqual(['@a'])
  })

  test('a request that comes before the map waits for it', () => {
    const driver = new Driver()
    driver.step({ type: 'start' })
    const asked = driver.takeOne()
    const id = driver.get()
    expect(driver.take()).toEqual([])
    driver.reply('@a', { type: 'map-reply', call: asked.message.call, map })
    const sent = takeRequest(driver)
    driver.answerRead(sent)
    expect(driver.ending(id)).toBe('values')
  })

  test('if no server sends a map, a request times out without being sent', () => {
    const driver = new Driver()
    driver.step({ type: 'start' })
    const [read, write] = [driver.get({ timeoutMs: 3_000 }), driver.put('k', 3_000)]
    for (let ms = 0; ms <= 3_000; ms += 100) driver.after(100)
    expect(driver.ending(read)).toBe('TIMEOUT definite')
    expect(driver.ending(write)).toBe('TIMEOUT definite')
    expect(new Set(driver.take().map((sent) => sent.to))).toEqual(new Set(['@a', '@b']))
  })

  test('is merged chain by chain, and the higher epoch wins', () => {
    const twoChainsAt = (server: string, epochs: { c0: number; c1: number }) =>
      fakeMap([
        fakeChain({ chain: 'c0', servers: [server], epoch: epochs.c0, share: [0, 2] }),
        fakeChain({ chain: 'c1', servers: [server], epoch: epochs.c1, share: [1, 2] }),
      ])
    const driver = Driver.knowing(twoChainsAt('n1', { c0: 5, c1: 5 }))
    driver.get()
    driver.fails(takeRequest(driver), 'NOT_SERVING', twoChainsAt('n2', { c0: 4, c1: 6 }))
    const { routing } = driver.state
    expect(routing.chains.map((id) => ({ chain: id, head: routing.route(id)?.head }))).toEqual([
      { chain: 'c0', head: 'n1' }, // epoch 5 stays
      { chain: 'c1', head: 'n2' }, // epoch 6 replaces epoch 5
    ])
    expect(driver.addresses).toEqual(['n2'])
  })

  test('another cluster’s map is not taken', () => {
    const driver = Driver.knowing(map)
    driver.get()
    const other = { ...fakeMap([fakeChain({ chain: 'c0', servers: ['x'], epoch: 9 })]), clusterId: 'other' }
    driver.fails(takeRequest(driver), 'NOT_SERVING', other)
    expect(driver.state.routing.servers).toEqual(['n1', 'n2', 'n3'])
  })

  test('is asked for again when it is old', () => {
    const driver = Driver.knowing(map)
    driver.nowMs += DEFAULT_CLIENT_LIMITS.mapAgeMaxMs + 1
    driver.get()
    expect(
      driver
        .take()
        .map((sent) => sent.message.type)
        .sort(),
    ).toEqual(['map-request', 'read'])
  })

  /** Lets time pass without operations. Returns whom the client asks for the map, and in which second. */
  function idle(driver: Driver, { seconds, isAnswered }: { seconds: number; isAnswered: boolean }) {
    const requests: { second: number; to: string }[] = []
    for (let second = 1; second <= seconds; second++) {
      driver.nowMs += 1_000
      driver.step({ type: 'slow-tick' })
      for (const { to, message } of driver.take()) {
        requests.push({ second, to })
        if (isAnswered) driver.reply(to, { type: 'map-reply', call: message.call, map })
      }
    }
    return requests
  }

  // The client chooses whom it asks in rotation. The next two tests follow that rotation, which begins at n2.
  test('is refreshed by an idle client after ten seconds, and when the server that sent it is lost', () => {
    const driver = Driver.knowing(map)
    expect(idle(driver, { seconds: 12, isAnswered: true })).toEqual([
      { second: 1, to: 'n2' }, // the first map came from a seed address, and not from a server
      { second: 12, to: 'n3' }, // the map of n2 is more than ten seconds old
    ])
    driver.down('n2') // the newest map is not from n2
    expect(idle(driver, { seconds: 1, isAnswered: true })).toEqual([])
    driver.down('n3')
    expect(idle(driver, { seconds: 1, isAnswered: true })).toEqual([{ second: 1, to: 'n1' }])
  })

  test('if all servers are silent, an idle client asks them in turn, and then also a seed address', () => {
    expect(idle(Driver.knowing(map), { seconds: 18, isAnswered: false })).toEqual([
      { second: 1, to: 'n2' },
      { second: 4, to: 'n1' },
      { second: 7, to: 'n3' },
      { second: 10, to: '@b' }, // all three servers have failed, so the seed addresses join the rotation
      { second: 13, to: 'n1' },
      { second: 16, to: 'n2' },
    ])
  })
})

describe('status', () => {
  test('goes to the server that it names, and is not tried again', () => {
    const driver = Driver.knowing(map)
    const [answered, lost] = [driver.status('n2'), driver.status('n3')]
    const first = takeRequest(driver)
    driver.reply('n2', { type: 'status-reply', call: first.message.call, json: '{}' })
    driver.down('n3')
    expect(first.to).toBe('n2')
    expect(driver.ending(answered)).toBe('status')
    expect(driver.ending(lost)).toMatch('CONNECTION_LOST')
    expect(driver.takeRequests()).toEqual([])
  })
})
