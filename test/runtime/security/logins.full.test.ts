import { beforeAll, beforeEach, describe, expect, test, vi } from 'vitest'
import { CLUSTER_MEMBER_PRINCIPAL, type Principal } from '../../../protocol/access.ts'
import { PBKDF2_ITERATIONS_MIN, type ScramPasswordRecord } from '../../../protocol/scram.ts'
import { SILENT_LOGGER } from '../../../runtime/logger.ts'
import { LoginChecker } from '../../../runtime/security/logins.ts'
import { PasswordHasher } from '../../../runtime/security/password-hasher.ts'
import { hashPassword, newPasswordRecord } from '../../../runtime/security/passwords.ts'

const ANN: Principal = { name: 'ann', member: false, grants: [] }
const REFUSAL_MS = 50
/** A timer of Node.js may fire slightly early. */
const TIMER_TOLERANCE_MS = 5
/** One address may have this many pending logins. Further ones are not checked. */
const PENDING_LOGINS_MAX = 16
/** The password with which the processes of the cluster log in as `member`. */
const MEMBER_PASSWORD = 'derived'
/** A login comes from `USUAL_ADDRESS` unless the test names another address. */
const [USUAL_ADDRESS, OTHER_ADDRESS, THIRD_ADDRESS] = ['10.0.0.1', '10.0.0.2', '10.0.0.3']

/** Ann is the only user, and her password is 'right'. */
let record: ScramPasswordRecord
const warnings: unknown[] = []
const logger = { ...SILENT_LOGGER, warn: (...args: unknown[]) => void warnings.push(args) }
const users = {
  find: (name: string) => (name === 'ann' ? { ...record, principal: ANN } : null),
}
const newLogins = () =>
  new LoginChecker({ users, memberPassword: MEMBER_PASSWORD, logger, refusalMs: REFUSAL_MS })
const attempt = (name: string, password: string, remote: string = USUAL_ADDRESS) =>
  ({ name, password, remote, listener: 'redis' }) as const

/** Returns a different address for each index. */
const guesserAddress = (index: number) => `10.1.${Math.floor(index / 250)}.${index % 250}`

beforeAll(async () => {
  record = await newPasswordRecord('right', PBKDF2_ITERATIONS_MIN)
})

beforeEach(() => {
  warnings.length = 0
})

describe('logins with a plain password', () => {
  test('the correct password is accepted, and a wrong one is delayed whether or not the user exists', async () => {
    const logins = newLogins()
    expect(await logins.check(attempt('ann', 'right'))).toBe(ANN)
    for (const badAttempt of [
      attempt('ann', 'wrong-guess'),
      attempt('bob', 'right'),
      attempt('member', 'x'),
      attempt('ann', 'x'.repeat(2000)), // longer than a password may be
    ]) {
      const begunMs = performance.now()
      expect(await logins.check(badAttempt)).toBe('refused')
      expect(performance.now() - begunMs).toBeGreaterThan(REFUSAL_MS - TIMER_TOLERANCE_MS)
    }
  })

  test('a refusal is logged with the address, but without the password', async () => {
    await newLogins().check(attempt('ann', 'wrong-guess'))
    expect(JSON.stringify(warnings)).toContain(USUAL_ADDRESS)
    expect(JSON.stringify(warnings)).not.toContain('wrong-guess')
  })

  test('only a name that exists is logged, because another one may be a password', async () => {
    const logins = newLogins()
    // These attempts cause all three warnings: for a refusal, for its repeat, and for a login that is not checked.
    const passwords = ['ann', 'ann', ...Array.from({ length: PENDING_LOGINS_MAX }, (_, i) => `guess ${i}`)]
    await Promise.all(passwords.map((password) => logins.check(attempt('my-password', password))))
    await logins.check(attempt('ann', 'wrong-guess'))
    expect(JSON.stringify(warnings)).toMatch(/not checked.*"user":"ann"/)
    expect(JSON.stringify(warnings)).not.toContain('my-password')
  })

  test('a process of the cluster logs in with the password that is derived from the secret', async () => {
    expect(await newLogins().check(attempt('member', MEMBER_PASSWORD))).toBe(CLUSTER_MEMBER_PRINCIPAL)
  })

  test('an address gets `busy` for its attempts over the limit, and other addresses can still log in', async () => {
    const logins = newLogins()
    await logins.check(attempt('ann', 'right')) // the checker now remembers this password
    const guesses = Array.from({ length: 40 }, (_, i) => logins.check(attempt('ann', `guess ${i}`)))
    // The guesses are still pending. The remembered password needs no hash, and is accepted meanwhile.
    expect(await logins.check(attempt('ann', 'right', THIRD_ADDRESS))).toBe(ANN)
    const results = await Promise.all(guesses)
    expect(results.filter((result) => result === 'refused')).toHaveLength(PENDING_LOGINS_MAX)
    expect(results.filter((result) => result === 'busy')).toHaveLength(guesses.length - PENDING_LOGINS_MAX)
    expect(await logins.check(attempt('ann', 'right', OTHER_ADDRESS))).toBe(ANN)
  })

  test('logins from new addresses are checked before those of a thousand addresses that guess', async () => {
    const logins = newLogins()
    const guesses = Array.from({ length: 1500 }, (_, i) =>
      logins.check(attempt('ann', `guess ${i}`, guesserAddress(i % 1000))),
    )
    warnings.length = 0
    expect(await logins.check(attempt('ann', 'right', OTHER_ADDRESS))).toBe(ANN)
    // Each wrong guess logs a warning, so fewer than ten guesses were checked before the right password.
    expect(warnings.length).toBeLessThan(10)
    const results = await Promise.all(guesses)
    expect(new Set(results)).toEqual(new Set(['refused']))

    // From now on, logins from an address that has sent a wrong password are checked last, even if they
    // arrive first.
    const fromGuessers = Array.from({ length: 200 }, (_, i) =>
      logins.check(attempt('ann', `other ${i}`, guesserAddress(i))),
    )
    const newSubnet = '10.0.1.'
    const fromNewAddresses = Array.from({ length: 3 }, (_, i) =>
      logins.check(attempt('ann', `typo ${i}`, `${newSubnet}${i}`)),
    )
    warnings.length = 0
    await Promise.all(fromNewAddresses)
    // The warnings show the order of the checks. The three late logins are among the first 20 of 203.
    const firstChecked = warnings.slice(0, 20).map((warning) => JSON.stringify(warning))
    expect(firstChecked.filter((text) => text.includes(newSubnet))).toHaveLength(fromNewAddresses.length)
    await Promise.all(fromGuessers)
  })

  test('the addresses of one IPv6 subnet share one limit', async () => {
    const logins = newLogins()
    const guesses = Array.from({ length: 40 }, (_, i) =>
      logins.check(attempt('ann', `guess ${i}`, `2001:db8:0:1::${i + 1}`)),
    )
    const results = await Promise.all(guesses)
    expect(results.filter((result) => result === 'busy')).toHaveLength(guesses.length - PENDING_LOGINS_MAX)
  })

  test('until all users are loaded, an unknown user gets `busy`, and a known one is accepted', async () => {
    const logins = new LoginChecker({
      users: { ...users, isComplete: () => false },
      memberPassword: MEMBER_PASSWORD,
      logger,
      refusalMs: REFUSAL_MS,
    })
    expect(await logins.check(attempt('bob', 'right'))).toBe('busy')
    expect(await logins.check(attempt('ann', 'right'))).toBe(ANN)
  })

  test('a login is refused if its user is replaced during the check', async () => {
    let principal: Principal = ANN
    const logins = new LoginChecker({
      users: { find: () => ({ ...record, principal }) },
      memberPassword: MEMBER_PASSWORD,
      logger,
      refusalMs: REFUSAL_MS,
    })
    const pending = logins.check(attempt('ann', 'right'))
    principal = { ...ANN } // a new object stands for a user who was removed and added again
    expect(await pending).toBe('refused')
    expect(await logins.check(attempt('ann', 'right'))).toBe(principal)
  })
})

describe('the cost of logins', () => {
  /** The addresses of many clients that all log in as Ann. */
  const FLEET = Array.from({ length: 200 }, (_, i) => `10.2.0.${i}`)

  /** Returns a checker, and a spy on the function with which it hashes passwords. */
  function newCountedLogins(refusalMs = REFUSAL_MS) {
    const hash = vi.fn(hashPassword)
    const hasher = new PasswordHasher(hash)
    return {
      hash,
      logins: new LoginChecker({ users, memberPassword: MEMBER_PASSWORD, logger, refusalMs, hasher }),
    }
  }

  test.each([
    ['right', ANN],
    ['outdated', 'refused'],
  ])(
    'a fleet at many addresses that sends the %s password twice costs one hash',
    async (password, result) => {
      const { hash, logins } = newCountedLogins()
      const logInAll = () =>
        Promise.all(FLEET.map((address) => logins.check(attempt('ann', password, address))))
      expect(new Set([...(await logInAll()), ...(await logInAll())])).toEqual(new Set([result]))
      expect(hash).toHaveBeenCalledTimes(1)
    },
  )

  test('200 simultaneous logins from one address with the correct password are all accepted', async () => {
    const logins = newLogins()
    const pending = Array.from({ length: 200 }, () => logins.check(attempt('ann', 'right')))
    const results = await Promise.all(pending)
    expect(new Set(results)).toEqual(new Set([ANN]))
  })

  test('a waiting hash is computed only if one of its callers is still connected', async () => {
    const { hash, logins } = newCountedLogins()
    let haveLeft = false
    // Two hashes run at a time, so the last two passwords wait. Another caller also waits for the last one.
    const impatient = ['running', 'also running', 'abandoned', 'right'].map((password) =>
      logins.check({ ...attempt('ann', password), hasLeft: () => haveLeft }),
    )
    const patient = logins.check(attempt('ann', 'right', OTHER_ADDRESS))
    haveLeft = true
    expect(await patient).toBe(ANN)
    await Promise.all(impatient)
    expect(hash.mock.calls.map(([password]) => password)).toEqual(['running', 'also running', 'right'])
  })

  test('the logins of a guesser still count toward its limit after it has disconnected', async () => {
    const longerThanTheTestMs = 3_600_000
    const { logins } = newCountedLogins(longerThanTheTestMs)
    for (let i = 0; i < PENDING_LOGINS_MAX; i++)
      void logins.check({ ...attempt('ann', `guess ${i}`), hasLeft: () => true })
    expect(await logins.check(attempt('ann', 'right', OTHER_ADDRESS))).toBe(ANN)
    expect(await logins.check(attempt('ann', 'right'))).toBe('busy')
  })
})
