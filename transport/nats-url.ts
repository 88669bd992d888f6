import { StoreError } from '../protocol/errors.ts'
import { withoutUrlLogin } from '../protocol/url-login.ts'

/** The addresses of the brokers, and our credentials. A secret in a file is given by the file's path. */
export interface ParsedNatsUrl {
  /** The `host:port` of each broker. The NATS library calls brokers `servers`. */
  readonly servers: readonly string[]
  readonly user?: string
  readonly password?: string
  readonly token?: string
  /** Whether to require TLS even if no certificate file is given. */
  readonly tls?: boolean
  readonly files?: NatsFiles
}

/** The options of a NATS URL (after the `?`) whose value is the path of a file. */
const NATS_FILES = ['ca', 'cert', 'key', 'creds', 'nkey', 'password', 'token'] as const
type NatsFiles = Partial<Record<(typeof NATS_FILES)[number], string>>

const DEFAULT_PORT = '4222'
const PORT_MAX = 65_535

/**
 * Reads `nats://[user:password@|token@]host[:port][,host[:port]...][?user=NAME&tls=true&FILE=PATH...]`, where
 * FILE is one of `NATS_FILES`.
 *
 * @throws {StoreError} `BAD_ARGUMENT`: anything else. The message shows no secret.
 *
 * @example
 * parseNatsUrl('nats://broker-1,broker-2?creds=/etc/catenary/nats.creds&ca=/etc/catenary/ca.pem')
 */
export function parseNatsUrl(url: string): ParsedNatsUrl {
  const match = /^nats:\/\/(?:([^@/?]*)@)?([^@/?]+)\/?(?:\?(.*))?$/.exec(url)
  const [, userInfo = '', hosts = '', query = ''] = match ?? []
  const servers = hosts.split(',').map(parseBrokerAddress)
  if (match === null || servers.includes(null)) {
    throw new StoreError(
      'BAD_ARGUMENT',
      `transport ${JSON.stringify(withoutUrlLogin(url))}: use nats://host:port[,host:port...]`,
    )
  }
  const [user = '', ...passwordParts] = userInfo.split(':').map(decodeLoginPart)
  const login = passwordParts.length === 0 ? { token: user } : { user, password: passwordParts.join(':') }
  return {
    servers: servers.filter((server) => server !== null),
    ...(user === '' ? {} : login),
    ...parseQuery(query),
  }
}

function decodeLoginPart(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch (cause) {
    throw new StoreError('BAD_ARGUMENT', 'the login in the NATS URL has an invalid escape: write % as %25', {
      cause,
    })
  }
}

/** Returns a broker's address as `host:port`, or null if the text is invalid. */
function parseBrokerAddress(text: string): string | null {
  const match = /^([A-Za-z0-9._-]+|\[[0-9A-Fa-f:]+\])(?::(\d{1,5}))?$/.exec(text)
  if (match === null) return null
  const [, host, port = DEFAULT_PORT] = match
  return Number(port) > PORT_MAX ? null : `${host}:${port}`
}

function parseQuery(query: string): Pick<ParsedNatsUrl, 'user' | 'tls' | 'files'> {
  const files: NatsFiles = {}
  let user: string | null = null
  let tls: boolean | null = null
  for (const [name, value] of new URLSearchParams(query)) {
    const file = NATS_FILES.find((known) => known === name)
    if (value === '') throw badArgument(`${name} of a nats transport is empty`)
    if (name === 'tls' && value !== 'true' && value !== 'false')
      throw badArgument('tls of a nats transport: use true or false')
    if (file !== undefined) files[file] = value
    else if (name === 'user') user = value
    else if (name === 'tls') tls = value === 'true'
    else
      throw badArgument(
        `a nats transport has no option ${JSON.stringify(name)}: use user, tls, ${NATS_FILES.join(', ')}`,
      )
  }
  if ((files.cert === undefined) !== (files.key === undefined))
    throw badArgument('a certificate for NATS needs its key, and a key its certificate: give both')
  return {
    ...(user === null ? {} : { user }),
    ...(tls === null ? {} : { tls }),
    ...(Object.keys(files).length === 0 ? {} : { files }),
  }
}

const badArgument = (message: string) => new StoreError('BAD_ARGUMENT', message)
