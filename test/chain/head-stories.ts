/** Stories of requests that a head must hold back or refuse. */
import assert from 'node:assert/strict'
import type { ProgramStoreView } from '../../chain/extensions/programs/programs.ts'
import { NON_USER_SESSION_OWNER } from '../../protocol/access.ts'
import { asChainId, asKey, asMillis, asRequestId, asServerId } from '../../protocol/ids.ts'
import { LoneHead } from '../support/lone-head.ts'

const LARGE_BYTES = 1024 * 1024

function put(head: LoneHead, request: number, key: string, bytes: number): void {
  const expiry = { type: 'set', atWallMs: asMillis(0) } as const
  head.run({
    type: 'write',
    request: asRequestId(request),
    owner: NON_USER_SESSION_OWNER,
    identity: null,
    command: { type: 'put', key: asKey(key), value: new Uint8Array(bytes), expiry, condition: null },
  })
}

const loggedKeys = ({ entries }: LoneHead) =>
  entries.flatMap(({ writes }) => writes.map(({ key }) => key)).join('')

/** Returns the type of each reply, or its code if it is a failure. */
const outcomes = ({ replies }: LoneHead) =>
  replies.map((reply) => (reply.type === 'failure' ? reply.code : reply.type))

export const HEAD_STORIES = {
  'a small write waits for at most two large ones, which keep their order': async () => {
    const head = new LoneHead()
    for (const [i, key] of [...'ABCD'].entries()) put(head, i, key, LARGE_BYTES)
    put(head, 4, 's', 100)
    assert.equal(loggedKeys(head), 'ABs')
    head.commit()
    put(head, 5, 'E', LARGE_BYTES)
    head.tick(2)
    assert.equal(loggedKeys(head), 'ABsCDE')
    assert.deepEqual(new Set(outcomes(head)), new Set(['written']))
  },

  'a head that steps down refuses the large writes that it holds': async () => {
    const head = new LoneHead()
    for (const [i, key] of [...'ABC'].entries()) put(head, i, key, LARGE_BYTES)
    head.configure({ members: [] })
    // A and B are in the log, so their outcome is indefinite. Only C was held.
    assert.deepEqual(outcomes(head).sort(), ['CONNECTION_LOST', 'CONNECTION_LOST', 'NOT_HEAD'])
  },

  'a script that lists keys waits while any key is dirty': async () =>
    assertScriptWaitsForDirtyKey(({ undeclared }) => undeclared?.useAll()),

  'a script that reads an undeclared key waits while that key is dirty': async () =>
    assertScriptWaitsForDirtyKey(({ undeclared }) => undeclared?.use(asKey('dirty'))),

  'a scan that has missed a move of slots is refused': async () => {
    const head = new LoneHead()
    head.configure({ moved: { number: 2, with: asChainId('c1') } })
    for (const lastMove of [1, 2])
      head.read({ type: 'scan', prefix: asKey(''), after: null, limit: 1, lastMove })
    assert.deepEqual(outcomes(head), ['WRONG_CHAIN', 'page'])
  },
}

/** Runs a script that declares only the key `clean`, before and after a write of the key `dirty`. */
function assertScriptWaitsForDirtyKey(script: (view: ProgramStoreView) => void): void {
  const head = new LoneHead({
    programRunner: (_, view) => {
      script(view)
      return { writes: [], reply: new Uint8Array(0) }
    },
  })
  const [member] = head.replica.config?.members ?? []
  assert.ok(member !== undefined)
  head.configure({ members: [member, { ...member, server: asServerId('tail') }] })
  const run = () => head.read({ type: 'call', keys: [asKey('clean')], payload: new Uint8Array(0) })
  run()
  assert.equal(head.replies.length, 1, 'the first run must be answered at once')
  put(head, 2, 'dirty', 1)
  run()
  assert.equal(head.replies.length, 1, 'the second run must wait')
}
