import type { Arguments } from 'yargs'

/** Names of the options in the query of a nats URL. */
const QUERY_NAMES_BY_FLAG = {
  'nats-user': 'user',
  'nats-password-file': 'password',
  'nats-token-file': 'token',
  'nats-nkey': 'nkey',
  'nats-creds': 'creds',
  'nats-ca': 'ca',
  'nats-cert': 'cert',
  'nats-key': 'key',
} as const

const givenNatsFlags = (argv: Arguments) =>
  Object.entries(QUERY_NAMES_BY_FLAG).flatMap(([flag, name]) =>
    typeof argv[flag] === 'string' ? [{ flag, name, value: argv[flag] }] : [],
  )

/** Adds the `--nats-...` options to the transport's URL. They are names of files, not secrets. */
export function addNatsOptionsToTransportUrl(argv: Arguments): void {
  const flags = givenNatsFlags(argv)
  const transport = String(argv['transport'] ?? 'tcp')
  if (flags.length === 0 || !transport.startsWith('nats:')) return
  const query = new URLSearchParams(flags.map(({ name, value }): [string, string] => [name, value]))
  argv['transport'] = `${transport}${transport.includes('?') ? '&' : '?'}${query}`
  for (const { flag } of flags) delete argv[flag]
}

/** Refuses `--nats-...` options if the transport is not nats. */
export function refuseUnusedNatsOptions(argv: Arguments): true {
  const [first] = givenNatsFlags(argv)
  if (first === undefined) return true
  throw new Error(`--${first.flag} needs a NATS broker: give --transport nats://host:port`)
}
