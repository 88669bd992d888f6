/** While a user's password is being rotated, both passwords are valid, until the old one is dropped. */
import { beforeEach, expect, onTestFinished, test } from 'vitest'
import { parseGrants, withSecondPassword } from '../../../cli/cluster/users.ts'
import { PBKDF2_ITERATIONS_MIN, ScramClient, ScramServer } from '../../../protocol/scram.ts'
import { SILENT_LOGGER } from '../../../runtime/logger.ts'
import { newPasswordRecord } from '../../../runtime/security/passwords.ts'
import { ClusterSecret } from '../../../runtime/security/secret.ts'
import { LoginTickets } from '../../../runtime/security/tickets.ts'
import { type UserZnode, userToJson } from '../../../runtime/security/user-znode.ts'
import { ClusterUserCache } from '../../../runtime/security/users.ts'
import { createRedisAuthenticator } from '../../../server/redis/access/user-authenticator.ts'
import { NODE_SCRAM_CRYPTO, ScramCredentials } from '../../../transport/node-scram.ts'
import { startSoloServer } from '../../support/solo-server.ts'

/** Ann's password at the start of each test. It could be guessed. */
const WEAK = 'summer'
/** This has the form of a random password, which cannot be guessed. */
const GENERATED = '9f86d081884c7d659a2feaa0c55ad015'
const secret = new ClusterSecret(Buffer.from('a secret of sixteen bytes'))

let users: ClusterUserCache
let ann: UserZnode

function saveAnn(znode: UserZnode): void {
  ann = znode
  users.learn('ann', userToJson(znode))
}
/** Gives Ann a new password, and keeps her present one as the old password. */
const rotateTo = async (password: string) => saveAnn(await withSecondPassword(ann, password))
const dropOldPassword = () => saveAnn({ ...ann, oldRecord: undefined })
/** Returns the principal that a login with Ann's newest password gets. */
const newestPrincipal = () => users.find('ann')?.principal ?? expect.unreachable('ann is unknown')

/**
 * Runs a native login up to its last step. The returned function ends it with the principal, or with null.
 * A server sets `onlyGenerated` for an address that is over the limit on guessing.
 */
async function beginLogin(password: string) {
  const options = { primitives: NODE_SCRAM_CRYPTO, binding: null }
  const client = new ScramClient({ ...options, user: 'ann' })
  const server = new ScramServer({ ...options, users, unknownUsersKey: secret.unknownUsersKey })
  const challenge = client.onChallenge(server.onFirst(client.first))
  const proof = client.proof(await new ScramCredentials({ user: 'ann', password }).salted(challenge))
  return (limit = { onlyGenerated: false }) => {
    const verdict = server.onFinal(proof, limit)
    if (verdict.type === 'refused') return null
    client.onVerdict(verdict.text)
    return verdict.principal
  }
}

beforeEach(async () => {
  users = new ClusterUserCache(SILENT_LOGGER)
  saveAnn({ grants: parseGrants(['admin:']), record: await newPasswordRecord(WEAK, PBKDF2_ITERATIONS_MIN) })
})

test('an earlier login counts as using the old password, and loses its grants along with it', async () => {
  const earlier = newestPrincipal()
  await rotateTo(GENERATED)
  const later = newestPrincipal()
  expect(earlier).toMatchObject({ usesOldPassword: true, grants: ann.grants })

  dropOldPassword()
  expect(earlier.grants).toEqual([])
  expect(later).toMatchObject({ usesOldPassword: false, grants: ann.grants })
})

test('a login with the old password fails if that is dropped before its proof arrives', async () => {
  await rotateTo(GENERATED)
  const [endEarly, endLate] = await Promise.all([beginLogin(WEAK), beginLogin(WEAK)])
  expect(endEarly()).toMatchObject({ usesOldPassword: true })
  dropOldPassword()
  expect(endLate()).toBeNull()
})

test('over the limit on guessing, only the generated one of a user’s two passwords is accepted', async () => {
  await rotateTo(GENERATED)
  const endWeakWithinLimit = await beginLogin(WEAK)
  expect(endWeakWithinLimit()).toMatchObject({ name: 'ann' })
  const [endWeak, endGenerated] = await Promise.all([beginLogin(WEAK), beginLogin(GENERATED)])
  expect(endWeak({ onlyGenerated: true })).toBeNull()
  expect(endGenerated({ onlyGenerated: true })).toBe(newestPrincipal())
})

test('a ticket lasts as long as the password with which it was fetched', async () => {
  const tickets = new LoginTickets(secret, users)
  const fetchTicket = () => `ann:${tickets.issue(newestPrincipal())?.password}`
  const oldTicket = fetchTicket()
  await rotateTo(GENERATED)
  const newTicket = fetchTicket()
  expect(tickets.checkAdmin(oldTicket)).toBe('admin')

  dropOldPassword()
  expect(tickets.checkAdmin(oldTicket)).toBe('refused')
  expect(tickets.checkAdmin(newTicket)).toBe('admin')
})

test('rotating a password can be repeated and reversed, but adds no third password', async () => {
  const first = newestPrincipal()
  await rotateTo(GENERATED)
  await rotateTo(GENERATED)
  expect(users.find('ann')?.old?.principal).toBe(first)
  await expect(rotateTo('winter')).rejects.toThrow(/cannot have three/)

  // A rotation to the old password swaps the two.
  await rotateTo(WEAK)
  expect(newestPrincipal()).toBe(first)
  expect(first.usesOldPassword).toBe(false)
})

test('the cursors of SCAN outlast a dropped password, but not a plain change of the password', async () => {
  const access = createRedisAuthenticator({ users, logins: null, certificates: null } as never)
  const solo = await startSoloServer({ access })
  onTestFinished(() => solo.close())
  const cursors = solo.listener.cursorsOf(newestPrincipal())
  await rotateTo(GENERATED)
  dropOldPassword()
  expect(solo.listener.cursorsOf(newestPrincipal())).toBe(cursors)

  // A plain change replaces the password at once, without a rotation.
  saveAnn({ grants: ann.grants, record: await newPasswordRecord(WEAK, PBKDF2_ITERATIONS_MIN) })
  expect(solo.listener.cursorsOf(newestPrincipal())).not.toBe(cursors)
})
