import { expect, test } from 'vitest'
import {
  type NetworkConditions,
  parseNetworkConditions,
} from '../../../workbench/compare/description/network.ts'
import { BandwidthLimiter } from '../../../workbench/compare/links/bandwidth.ts'

const networkWith = (...links: string[]): NetworkConditions =>
  parseNetworkConditions({ replicas: 3, clients: 1, delayMs: 0, megabits: null, sites: [], links })

interface Transfer {
  readonly from: string
  readonly to: string
  readonly bytes: number
  readonly atMs?: number
}

/** Creates a limiter for links in the syntax of `--link`. 8 Mbit/s are 1000 bytes in a millisecond. */
function createLimiter(...links: string[]) {
  const sentMs: Record<string, number> = {}
  const limiter = new BandwidthLimiter<string>((item, atMs) => {
    sentMs[item] = Number(atMs.toFixed(6))
  })
  limiter.setNetwork(networkWith(...links), 0)
  /** Sends an item over a new connection, and returns that connection. */
  const send = (item: string, { from, to, bytes, atMs = 0 }: Transfer) => {
    const connection = limiter.open({ from, to })
    limiter.send(connection, { item, bytes }, atMs)
    return connection
  }
  /** Runs until everything is sent. Returns for each item the time in milliseconds at which it was sent. */
  const finish = () => {
    while (Number.isFinite(limiter.nextSentAtMs)) limiter.advance(limiter.nextSentAtMs)
    return sentMs
  }
  return { limiter, send, finish }
}

test('a host shares its bandwidth among its connections, separately in each direction', () => {
  const { send, finish } = createLimiter('n1=8Mbit')
  send('to n2', { from: 'n1', to: 'n2', bytes: 1000 })
  send('to n3', { from: 'n1', to: 'n3', bytes: 3000 })
  send('from n2', { from: 'n2', to: 'n1', bytes: 1000 })
  send('elsewhere', { from: 'n2', to: 'n3', bytes: 1000 })
  // The two outgoing connections get 500 bytes a millisecond each, until the first has finished after 2 ms.
  // The second then sends its other 2000 bytes at the full rate. The link from n2 to n3 has no limit.
  expect(finish()).toEqual({ 'to n2': 2, 'to n3': 4, 'from n2': 1, elsewhere: 0 })
})

test('a small item waits for earlier items of its own connection, but not for those of another', () => {
  const { limiter, send, finish } = createLimiter('n1=8Mbit')
  const bulk = send('bulk', { from: 'n1', to: 'n2', bytes: 1e6 })
  limiter.send(bulk, { item: 'behind', bytes: 50 }, 10)
  send('beside', { from: 'n1', to: 'n2', bytes: 50, atMs: 10 })
  // `beside` sends its 50 bytes at half the rate, in 0.1 ms. That delays `bulk`, which would take 1000 ms
  // alone, by 0.05 ms. `behind` then needs another 0.05 ms.
  expect(finish()).toEqual({ beside: 10.1, bulk: 1000.05, behind: 1000.1 })
})

test('the bandwidth that a narrow link cannot use goes to the other connections of the host', () => {
  const { send, finish } = createLimiter('n1=8Mbit', 'n1-n2=2Mbit')
  send('narrow', { from: 'n1', to: 'n2', bytes: 1000 })
  send('wide', { from: 'n1', to: 'n3', bytes: 3000 })
  // `narrow` gets 250 bytes a millisecond, which leaves 750 for `wide`.
  expect(finish()).toEqual({ narrow: 4, wide: 4 })
})

test('a change of bandwidth applies to the bytes that are not yet sent', () => {
  const { limiter, send, finish } = createLimiter('n1=8Mbit', 'n2=8Mbit')
  send('faster', { from: 'n1', to: 'n3', bytes: 5000 })
  send('freed', { from: 'n2', to: 'client1', bytes: 5000 })
  limiter.setNetwork(networkWith('n1=16Mbit'), 1)
  // After 1 ms, each has 4000 bytes left. n1 now sends 2000 bytes a millisecond, and n2 has no limit.
  expect(finish()).toEqual({ faster: 3, freed: 1 })
})
