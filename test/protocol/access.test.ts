import { describe, expect, test } from 'vitest'
import {
  CLUSTER_MEMBER_PRINCIPAL,
  grantFromText,
  hasRoleOnPrefix,
  isAdmin,
  type Principal,
  UNRESTRICTED_PRINCIPAL,
  whyAccessDenied,
} from '../../protocol/access.ts'
import type { ClientToServerMessage } from '../../protocol/client-messages.ts'
import type { ReadCommand, WriteCommand } from '../../protocol/commands.ts'
import { asChainId, asKey, asMillis, asSeq } from '../../protocol/ids.ts'

/** Returns the user Ann with these grants. Each is `role:prefix`, and an empty prefix means all keys. */
const annWith = (...grants: string[]): Principal => ({
  name: 'ann',
  member: false,
  grants: grants.map((text) => grantFromText(text) ?? expect.fail(`${text} is not a grant`)),
})
const chain = asChainId('c0')
const value = new Uint8Array(1)
const read = (command: ReadCommand): ClientToServerMessage => ({
  type: 'read',
  call: 1,
  chain,
  command,
  options: { consistency: { type: 'strong' }, atLeast: asSeq(0) },
})
const write = (command: WriteCommand): ClientToServerMessage => ({
  type: 'write',
  call: 1,
  chain,
  identity: null,
  command,
})
const get = (...keys: string[]) => read({ type: 'get', keys: keys.map(asKey) })
const put = (key: string) =>
  write({ type: 'put', key: asKey(key), value, expiry: { type: 'keep' }, condition: null })

describe('grants', () => {
  test('a role applies to the keys with its prefix, and includes the lesser roles', () => {
    const writer = annWith('write:users/')
    expect(hasRoleOnPrefix(writer, 'read', asKey('users/7'))).toBe(true)
    expect(hasRoleOnPrefix(writer, 'write', asKey('users/'))).toBe(true)
    expect(hasRoleOnPrefix(writer, 'admin', asKey('users/7'))).toBe(false)
    expect(hasRoleOnPrefix(writer, 'read', asKey('user'))).toBe(false)
    expect(hasRoleOnPrefix(writer, 'read', asKey(''))).toBe(false)
  })

  test('several grants add up', () => {
    const ann = annWith('read:', 'write:a')
    expect(whyAccessDenied(ann, get('z'))).toBeNull()
    expect(whyAccessDenied(ann, put('ab'))).toBeNull()
    expect(whyAccessDenied(ann, put('z'))).toBe('user ann may not write "z"')
  })

  test('a refusal quotes a key as the text that its user wrote', () => {
    const key = Buffer.from('größe').toString('latin1')
    expect(whyAccessDenied(annWith('read:'), put(key))).toBe('user ann may not write "größe"')
  })

  test('a user without a grant is denied', () => {
    expect(whyAccessDenied(annWith(), get('a'))).toMatch(/may not read/)
  })

  test('a member of the cluster and an unrestricted client are admins', () => {
    for (const principal of [UNRESTRICTED_PRINCIPAL, CLUSTER_MEMBER_PRINCIPAL]) {
      expect(whyAccessDenied(principal, put('a'))).toBeNull()
      expect(isAdmin(principal)).toBe(true)
    }
  })

  test('a user is an admin only with the role admin on all keys', () => {
    expect(isAdmin(annWith('admin:'))).toBe(true)
    expect(isAdmin(annWith('admin:x'))).toBe(false)
  })

  test('grants are written role:prefix', () => {
    expect(grantFromText('write:a:b')).toEqual({ role: 'write', prefix: 'a:b' })
    expect(grantFromText('read:')).toEqual({ role: 'read', prefix: '' })
    // A key has one character for each byte, so the prefix is the two UTF-8 bytes of the letter.
    expect(grantFromText('read:é')).toEqual({ role: 'read', prefix: '\u00c3\u00a9' })
    expect(grantFromText('owner:a')).toBeNull()
    expect(grantFromText('read')).toBeNull()
  })
})

describe('required grants', () => {
  test('a read needs a grant for every key, and a scan or a request for changes for its prefix', () => {
    const reader = annWith('read:a')
    expect(whyAccessDenied(reader, get('a1', 'a2'))).toBeNull()
    expect(whyAccessDenied(reader, get('a1', 'b'))).toBe('user ann may not read "b"')
    const scan = (prefix: string) => read({ type: 'scan', prefix: asKey(prefix), after: null, limit: 1 })
    expect(whyAccessDenied(reader, scan('ab'))).toBeNull()
    expect(whyAccessDenied(reader, scan(''))).toBe('user ann may not read all keys')
    const changes = (prefix: string): ClientToServerMessage => ({
      type: 'changes',
      call: 1,
      chain,
      command: { type: 'changes', prefix: asKey(prefix), after: null, limit: 1, waitMs: asMillis(0) },
    })
    expect(whyAccessDenied(reader, changes('a'))).toBeNull()
    expect(whyAccessDenied(reader, changes(''))).toMatch(/may not read all keys/)
  })

  test('a transaction needs to read what it compares and reads, and to write what it writes', () => {
    const ann = annWith('read:r', 'write:w')
    const transaction = ({ comparedKey = 'r', readKey = 'r', writtenKey = 'w' }) =>
      write({
        type: 'transaction',
        compares: [{ key: asKey(comparedKey), condition: { type: 'present' } }],
        reads: [asKey(readKey)],
        writes: [{ type: 'delete', key: asKey(writtenKey) }],
      })
    expect(whyAccessDenied(ann, transaction({}))).toBeNull()
    expect(whyAccessDenied(ann, transaction({ comparedKey: 'x' }))).toMatch(/may not read "x"/)
    expect(whyAccessDenied(ann, transaction({ readKey: 'x' }))).toMatch(/may not read "x"/)
    expect(whyAccessDenied(ann, transaction({ writtenKey: 'r' }))).toMatch(/may not write "r"/)
  })

  test('opening a session needs some grant to write', () => {
    const open = write({ type: 'open-session' })
    for (const principal of [
      annWith('write:a'),
      annWith('read:', 'admin:b'),
      CLUSTER_MEMBER_PRINCIPAL,
      UNRESTRICTED_PRINCIPAL,
    ])
      expect(whyAccessDenied(principal, open)).toBeNull()
    for (const principal of [annWith(), annWith('read:')])
      expect(whyAccessDenied(principal, open)).toMatch(/may not write anything/)
  })

  test('the map and the status need only a login', () => {
    expect(whyAccessDenied(annWith(), { type: 'map-request', call: 1 })).toBeNull()
    expect(whyAccessDenied(annWith(), { type: 'status-request', call: 1 })).toBeNull()
  })
})
