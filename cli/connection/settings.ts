/**
 * Decides which cluster a command uses, and with which login. The sources are, from the strongest to the
 * weakest: flags, the environment, `--config`, the profile, and the default.
 *
 * A URL and its login belong together. If a stronger source names another address, the whole URL is ignored,
 * so that its login never goes to that address.
 */

import { readFileSync } from 'node:fs'
import { DEFAULT_STORE_URL, parseStoreUrl, type StoreUrl } from '../../client/url.ts'
import { decodeUserText } from '../../protocol/user-text.ts'
import { readFileNamedByOption, UsageError } from '../options/parse-values.ts'
import { withoutLineEnd } from '../options/read-password.ts'
import { clusterNameOption, splitCommaList } from '../options/shared-options.ts'
import { checkCertAndKeyGivenTogether } from '../options/tls-options.ts'
import { optionsOnCommandLine } from '../options/unused-options.ts'
import type { ClusterTargetArguments } from './options.ts'
import { type LoginProfile, profilePath, readProfile } from './profile.ts'

/** The parts of a URL, and the settings that a URL cannot express. TLS files and the secret are paths. */
export interface ConnectionSettings extends StoreUrl {
  /** Where the address comes from, for messages: `--url`, `CATENARY_URL`, `the profile ...`. */
  readonly origin: string
  readonly cluster: string
  readonly transport: string
  /** The coordinators that an option names. Empty if they have to be found. */
  readonly coordinators: readonly string[]
  /** The coordinators to try if no data server answers. */
  readonly likelyCoordinators: readonly string[]
  readonly secretFile: string | null
  /** The profile, if the address comes from it. */
  readonly profile: LoginProfile | null
  /**
   * The profile that pins the certificate authority (CA): we do not log in at a server that has another CA.
   * Default: the saved profile, if it knows one of the `servers`.
   */
  readonly pinnedBy?: LoginProfile | null
  /** Whether the login is that of the profile, and no option has changed it. */
  readonly isSavedLogin?: boolean
}

export const DEFAULT_ORIGIN = 'the default'

/** The rank of each source of options. A source with a higher rank is stronger. */
const RANKS = { default: 0, profile: 1, config: 2, environment: 3, flag: 4 } as const

type OptionName = Exclude<keyof ClusterTargetArguments, 'timeout'>

const DEFAULTS: Partial<Record<OptionName, string>> = {
  cluster: clusterNameOption.cluster.default,
  transport: 'tcp',
}
const DEFAULT_NATS_SERVER_IDS = ['n1', 'n2', 'n3']
const DEFAULT_COORDINATORS = ['127.0.0.1:2181']

/** @throws {UsageError} if the options contradict each other. */
export function resolveConnectionSettings(args: ClusterTargetArguments): ConnectionSettings {
  const overNats = (args.transport ?? 'tcp') !== 'tcp'
  const addressOptions: OptionName[] = [
    'url',
    'servers',
    ...(overNats ? ['transport' as const] : []),
    'coordinator',
  ]
  const rank = Math.max(...addressOptions.map((name) => rankOf(args, name)))
  const [strongest, equallyStrong] = addressOptions.filter((name) => rankOf(args, name) === rank)
  if (rank === RANKS.default || strongest === undefined) return settingsFromProfileOrDefault(args)

  const origin = originOf(args, strongest)
  const coordinators = splitCommaList(args.coordinator ?? [])
  if (strongest === 'url') {
    if (equallyStrong !== undefined && equallyStrong !== 'coordinator')
      throw new UsageError(
        `${origin} and ${originOf(args, equallyStrong)} both name a store: give one of them`,
      )
    const settings = combineUrlWithOptions(args, parseStoreUrl(args.url ?? '', origin), { origin, rank })
    return equallyStrong === undefined ? settings : { ...settings, coordinators }
  }

  const usesDefaultNatsIds = overNats && args.servers === undefined && coordinators.length === 0
  return {
    ...combineUrlWithOptions(
      args,
      { servers: usesDefaultNatsIds ? DEFAULT_NATS_SERVER_IDS : splitCommaList(args.servers ?? []) },
      { origin, rank },
    ),
    transport: args.transport ?? 'tcp',
    coordinators,
    likelyCoordinators: usesDefaultNatsIds ? DEFAULT_COORDINATORS : [],
  }
}

/** Returns the settings for a URL that is an argument of the command. */
export const connectionSettingsFromUrl = (args: ClusterTargetArguments, url: string): ConnectionSettings =>
  combineUrlWithOptions(args, parseStoreUrl(url, 'the URL'), { origin: 'the command line', rank: RANKS.flag })

function settingsFromProfileOrDefault(args: ClusterTargetArguments): ConnectionSettings {
  const profile = readProfile()
  if (profile === null) {
    const source = { origin: DEFAULT_ORIGIN, rank: RANKS.default }
    return {
      ...combineUrlWithOptions(args, parseStoreUrl(DEFAULT_STORE_URL), source),
      likelyCoordinators: DEFAULT_COORDINATORS,
    }
  }
  const origin = `the profile ${profilePath()}`
  const url = parseStoreUrl(profile.url, origin)
  const settings = combineUrlWithOptions(args, url, { origin, rank: RANKS.profile })
  const secretFile = settings.secretFile ?? (args.user === undefined ? profile.secretFile : null)
  return {
    ...settings,
    servers: [...new Set([...settings.servers, ...profile.servers])],
    likelyCoordinators: profile.coordinators,
    secretFile,
    profile,
    isSavedLogin:
      settings.user === url.user && settings.password === url.password && secretFile === profile.secretFile,
  }
}

interface Source {
  readonly origin: string
  readonly rank: number
}

/** Completes a URL with the other options. Where both say something, the stronger source wins. */
function combineUrlWithOptions(
  args: ClusterTargetArguments,
  url: StoreUrl,
  source: Source,
): ConnectionSettings {
  const choose = (name: OptionName, inUrl: string | undefined) => {
    const rank = rankOf(args, name)
    if (inUrl === undefined || rank > source.rank) return args[name]
    if (rank === source.rank && args[name] !== inUrl) throw contradiction(args, name, source)
    return inUrl
  }
  const { clusterId } = url
  const files = Object.entries({
    ca: choose('tls-ca', url.tls?.ca),
    cert: choose('tls-cert', url.tls?.cert),
    key: choose('tls-key', url.tls?.key),
  }).filter(([, path]) => path !== undefined)
  if (url.tls === undefined && files.length > 0 && args['tls-ca'] === undefined) {
    checkCertAndKeyGivenTogether(args)
    throw new UsageError('--tls-cert and --tls-key need --tls-ca, which turns TLS on')
  }
  return {
    origin: source.origin,
    servers: url.servers,
    cluster: choose('cluster', url.cluster) ?? clusterNameOption.cluster.default,
    ...(clusterId !== undefined && { clusterId }),
    ...((url.tls !== undefined || files.length > 0) && { tls: { ...url.tls, ...Object.fromEntries(files) } }),
    ...chooseLogin(args, url, source, choose('user', url.user)),
    transport: 'tcp',
    coordinators: [],
    likelyCoordinators: [],
    profile: null,
  }
}

/**
 * Chooses between the URL's login, `--user` and `--secret-file`. The stronger source wins. In a tie with the
 * URL:
 * - `--user` names the URL's user (the caller has checked that), so the login counts as the URL's.
 * - `--password-file` contradicts a password in the URL.
 * - `--secret-file` is kept together with the URL's login.
 */
function chooseLogin(
  args: ClusterTargetArguments,
  url: StoreUrl,
  source: Source,
  user: string | undefined,
): Pick<ConnectionSettings, 'user' | 'password' | 'secretFile'> {
  const { 'password-file': passwordFile, 'secret-file': secretFile = null } = args
  if (user === undefined && passwordFile !== undefined)
    throw new UsageError('--user and --password-file must be given together')
  const isFromUrl = url.user !== undefined && rankOf(args, 'user') <= source.rank
  if (user === undefined || (isFromUrl && rankOf(args, 'secret-file') > source.rank)) return { secretFile }

  const inUrl = user === url.user ? url.password : undefined
  if (inUrl !== undefined && rankOf(args, 'password-file') === source.rank)
    throw contradiction(args, 'password-file', source)
  const usesPasswordFile =
    passwordFile !== undefined && (inUrl === undefined || rankOf(args, 'password-file') > source.rank)
  const password = usesPasswordFile ? readPassword(passwordFile) : inUrl
  return {
    user,
    ...(password !== undefined && { password }),
    secretFile: isFromUrl && rankOf(args, 'secret-file') < source.rank ? null : secretFile,
  }
}

const STDIN = 0
const readPassword = (file: string) =>
  withoutLineEnd(
    file === '-' ? decodeUserText(readFileSync(STDIN)) : readFileNamedByOption('--password-file', file),
  )

const contradiction = (args: ClusterTargetArguments, name: OptionName, { origin }: Source) =>
  new UsageError(`${originOf(args, name)} contradicts the URL from ${origin}: give one of them`)

/** Returns the rank of an option's source. yargs has merged flags, environment and `--config` already. */
function rankOf(args: ClusterTargetArguments, name: OptionName): number {
  const value = args[name]
  if (value === undefined) return RANKS.default
  if (optionsOnCommandLine().includes(name)) return RANKS.flag
  if (process.env[envVariableName(name)] !== undefined)
    return value === '' ? RANKS.default : RANKS.environment
  return value === DEFAULTS[name] ? RANKS.default : RANKS.config
}

const envVariableName = (name: OptionName) => `CATENARY_${name.toUpperCase().replaceAll('-', '_')}`

const originOf = (args: ClusterTargetArguments, name: OptionName) =>
  rankOf(args, name) === RANKS.environment ? envVariableName(name) : `--${name}`
