import type { Arguments } from 'yargs'

/** Names of the options in the query of a nats URL. */
const QUERY_NAMES_BY_OPTION = {
  'nats-user': 'user',
  'nats-password-file': 'password',
  'nats-token-file': 'token',
  'nats-nkey': 'nkey',
  'nats-creds': 'creds',
  'nats-ca': 'ca',
  'nats-cert': 'cert',
  'nats-key': 'key',
} as const

const givenNatsOptions = (argv: Arguments) =>
  Object.entries(QUERY_NAMES_BY_OPTION).flatMap(([option, name]) =>
    typeof argv[option] === 'string' ? [{ option, name, value: argv[option] }] : [],
  )

/** Adds the `--nats-...` options to the transport's URL. Secrets appear there only as names of files. */
export function addNatsOptionsToTransportUrl(argv: Arguments): void {
  const given = givenNatsOptions(argv)
  const transport = String(argv['transport'] ?? 'tcp')
  if (given.length === 0 || !transport.startsWith('nats:')) return
  const query = new URLSearchParams(given.map(({ name, value }): [string, string] => [name, value]))
  argv['transport'] = `${transport}${transport.includes('?') ? '&' : '?'}${query}`
  for (const { option } of given) delete argv[option]
}

/** Refuses `--nats-...` options that were not moved into the URL, because the transport is not nats. */
export function refuseUnusedNatsOptions(argv: Arguments): true {
  const [first] = givenNatsOptions(argv)
  if (first === undefined) return true
  throw new Error(`--${first.option} needs a NATS broker: give --transport nats://host:port`)
}
