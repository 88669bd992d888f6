import { expect, test } from 'vitest'
import { refuseInsecureBind } from '../../cli/options/insecure-bind.ts'

const NO_AUTHENTICATION = { insecure: false }
const bindOutcome = (args: Parameters<typeof refuseInsecureBind>[0], host: string) =>
  refuseInsecureBind(args, host, '--host').then(
    () => 'listens',
    (error: Error) => error.message,
  )

test.each(['127.0.0.1', '127.8.9.1', '::1', 'localhost'])('%s counts as a loopback address', async (host) => {
  expect(await bindOutcome(NO_AUTHENTICATION, host)).toBe('listens')
})

test.each(['', '0.0.0.0', '::', '192.0.2.7', '2001:db8::7', '::ffff:192.0.2.7'])(
  'the host "%s" is refused unless the listener has authentication or --insecure is given',
  async (host) => {
    expect(await bindOutcome(NO_AUTHENTICATION, host)).toMatch(
      /^--host .*--secret-file FILE.*127\.0\.0\.1.*--insecure/,
    )
    expect(await bindOutcome({ insecure: true }, host)).toBe('listens')
    expect(await bindOutcome({ ...NO_AUTHENTICATION, 'secret-file': 'cluster.secret' }, host)).toBe('listens')
    expect(await bindOutcome({ ...NO_AUTHENTICATION, 'tls-mutual': true }, host)).toBe('listens')
  },
)
