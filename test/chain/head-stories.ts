/** Stories of requests that must wait at a head. */
import assert from 'node:assert/strict'
import { NON_USER_SESSION_OWNER } from '../../protocol/access.ts'
import { asKey, asMillis, asRequestId, asServerId } from '../../protocol/ids.ts'
import { LoneHead } from '../support/lone-head.ts'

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

const keysOf = ({ entries }: LoneHead) =>
  entries.flatMap(({ writes }) => writes.map(({ key }) => key)).join('')

export const HEAD_STORIES = {
  'a small write waits for at most two large ones, which keep their order': async () => {
    const head = new LoneHead()
    for (const [i, key] of [...'ABCD'].entries()) put(head, i, key, 1024 * 1024)
    put(head, 4, 's', 100)
    assert.equal(keysOf(head), 'ABs')
    head.commit()
    put(head, 5, 'E', 1024 * 1024)
    head.tick(2)
    assert.equal(keysOf(head), 'ABsCDE')
    assert.deepEqual(new Set(head.replies.map(({ type }) => type)), new Set(['written']))
  },

  'a head that steps down refuses the large writes that it holds': async () => {
    const head = new LoneHead()
    for (const [i, key] of [...'ABC'].entries()) put(head, i, key, 1024 * 1024)
    head.configure({ members: [] })
    const codes = head.replies.map((reply) => reply.type === 'failure' && reply.code)
    assert.deepEqual(codes.sort(), ['CONNECTION_LOST', 'CONNECTION_LOST', 'NOT_HEAD'])
  },

  'a script that lists keys waits while any key is dirty': async () => {
    const head = new LoneHead({
      programRunner: (_, { undeclared }) => {
        undeclared?.useAll()
        return { writes: [], reply: new Uint8Array(0) }
      },
    })
    const [member] = head.replica.config?.members ?? []
    assert.ok(member !== undefined)
    head.configure({ members: [member, { ...member, server: asServerId('tail') }] })
    const list = () => head.read({ type: 'call', keys: [asKey('clean')], payload: new Uint8Array(0) })
    list()
    assert.equal(head.replies.length, 1)
    put(head, 2, 'dirty', 1)
    list()
    assert.equal(head.replies.length, 1)
  },
}
