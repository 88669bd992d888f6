import { expect, test } from 'vitest'
import type { ReplicaEvent, ReplicaOutbox } from '../../../../chain/events.ts'
import { MemoryStore } from '../../../../chain/store/memory-store.ts'
import {
  asIncarnation,
  asKey,
  asMillis,
  asRequestId,
  asServerId,
  type RequestId,
} from '../../../../protocol/ids.ts'
import { createPrimaryBackupState } from '../../../../workbench/protocols/primary-backup/state.ts'
import { step } from '../../../../workbench/protocols/primary-backup/step.ts'
import { C0, config } from '../../../coordinator/manager/sketch.ts'

test('a primary that fails to yield its role carries out its held writes before a newer one', () => {
  const self = { self: asServerId('n1'), incarnation: asIncarnation(1) }
  const state = createPrimaryBackupState({ chain: C0, ...self, store: new MemoryStore() })
  const keysByRequest = new Map<RequestId, string>()
  // This outbox ignores all effects, and lacks the optional method `defer`.
  const out = new Proxy({} as ReplicaOutbox, { get: (_, name) => (name === 'defer' ? undefined : () => {}) })
  const handle = (event: ReplicaEvent) => step(state, event, out)
  const write = (key: string) => {
    const request = asRequestId(keysByRequest.size + 1)
    keysByRequest.set(request, key)
    const command = { type: 'delete', key: asKey(key), condition: null } as const
    handle({ type: 'write', request, owner: '', identity: null, command })
  }
  /** Lists the keys of the writes that were carried out. None commits, because n2 never answers. */
  const carriedOutWrites = () =>
    state.replica.writesAwaitingCommit.map(({ request }) => keysByRequest.get(request))

  handle({ type: 'config', config: config(1, 'n1 n2') })
  // In epoch 2, the primary n1 is told to yield its role, so it holds new writes back.
  handle({ type: 'config', config: { ...config(2, 'n1 n2'), yielding: true } })
  write('held')
  expect(carriedOutWrites()).toEqual([])
  // A second passes without a new primary, so n1 takes writes again. It releases the held write only at its
  // next tick, and a newer write arrives before that.
  handle({ type: 'clock', nowMs: asMillis(1_000), wallMs: asMillis(1_000) })
  write('newer')
  handle({ type: 'tick' })
  expect(carriedOutWrites()).toEqual(['held', 'newer'])
})
