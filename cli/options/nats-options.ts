import type { Arguments } from 'yargs'

/** The query parameter of a `nats://` URL that stands for each command-line option. */
const QUERY_PARAMETER_BY_OPTION = {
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
  Object.entries(QUERY_PARAMETER_BY_OPTION).flatMap(([option, parameter]) =>
    typeof argv[option] === 'string' ? [{ option, parameter, value: argv[option] }] : [],
  )

/**
 * Moves the `--nats-...` options into the URL of `--transport`, if the transport is NATS. The URL then holds
 * the names of the files with the secrets, and never a secret itself.
 */
export function addNatsOptionsToTransportUrl(argv: Arguments): void {
  const given = givenNatsOptions(argv)
  const transport = String(argv['transport'] ?? 'tcp')
  if (given.length === 0 || !transport.startsWith('nats:')) return
  const query = new URLSearchParams(given.map(({ parameter, value }): [string, string] => [parameter, value]))
  argv['transport'] = `${transport}${transport.includes('?') ? '&' : '?'}${query}`
  for (const { option } of given) delete argv[option]
}

/**
 * Refuses `--nats-...` options that were not moved into the URL, because the transport is not NATS.
 * @returns true, which yargs expects from a check that passes.
 */
export function refuseUnusedNatsOptions(argv: Arguments): true {
  const [first] = givenNatsOptions(argv)
  if (first === undefined) return true
  throw new Error(`--${first.option} needs a NATS broker: give --transport nats://host:port`)
}
