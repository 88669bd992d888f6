/** A client numbers its *calls*. `PendingCalls` gives each a *request* id that is unique in the server. */
import { describe, expect, test } from 'vitest'
import { PendingCalls } from '../../../server/data/clients/pending-calls.ts'

// The ring buffer holds 4,096 calls. Each test adds more, so that it also uses the overflow.
describe('pending calls', () => {
  test('each is taken once, in any order, also when very many wait', () => {
    const pending = new PendingCalls()
    const requests = Array.from({ length: 20_000 }, (_, call) => pending.add('client', call))
    expect(pending.count).toBe(requests.length)
    // Multiplication modulo a prime gives a fixed, scattered order.
    const shuffled = requests.toSorted((a, b) => ((a * 7919) % 20_011) - ((b * 7919) % 20_011))
    for (const request of shuffled) {
      // Request ids count from 1, and the calls above from 0.
      expect(pending.get(request)).toMatchObject({ request, client: 'client', call: request - 1 })
      expect(pending.take(request)?.request).toBe(request)
      expect(pending.take(request)).toBeNull()
      expect(pending.get(request)).toBeNull()
    }
    expect(pending.count).toBe(0)
  })

  test('one that waits for a long time is not overwritten by newer ones', () => {
    const pending = new PendingCalls()
    const slow = pending.add('slow', 1)
    for (let call = 0; call < 50_000; call++) {
      const request = pending.add('quick', call)
      expect(pending.take(request)?.call).toBe(call)
    }
    expect(pending.take(slow)?.client).toBe('slow')
  })

  test('those of a disconnected client are dropped, both from the ring buffer and from its overflow', () => {
    const pending = new PendingCalls()
    const requests = Array.from({ length: 10_000 }, (_, i) => pending.add(i % 2 === 0 ? 'gone' : 'here', i))
    pending.forgetClient('gone')
    expect(pending.count).toBe(requests.length / 2)
    const clients = requests.map((request) => pending.take(request)?.client)
    expect(clients).toEqual(requests.map((_, i) => (i % 2 === 0 ? undefined : 'here')))
  })
})
