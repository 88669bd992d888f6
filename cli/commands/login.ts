import { existsSync, rmSync } from 'node:fs'
import { resolve } from 'node:path'
import { formatStoreUrl, type UrlTlsOptions } from '../../client/url.ts'
import { clusterCaFingerprint } from '../../transport/ca-fingerprint.ts'
import { defineCommand } from '../command.ts'
import { discoverClusterViaServer } from '../connection/discover-cluster.ts'
import { clusterTargetOptions } from '../connection/options.ts'
import { profilePath, writeProfile } from '../connection/profile.ts'
import { type ConnectionSettings, connectionSettingsFromUrl } from '../connection/settings.ts'
import { resolveClusterTarget } from '../connection/target.ts'
import { requiredStringOption } from '../options/option-kinds.ts'
import { askPassword, passwordFileOption } from '../options/read-password.ts'
import { secretFileOption } from '../options/secret-option.ts'
import { clientTlsOptions } from '../options/tls-options.ts'
import { printToStderr, printToStdout } from '../output/print.ts'

export const loginCommand = defineCommand({
  command: 'login <address>',
  describe: 'Check the address and the login of a store, and save them for all later commands',
  positionals: {
    address: requiredStringOption('URL of any data server: catenary[s]://[user[:password]@]host[:port]'),
  },
  options: {
    user: clusterTargetOptions.user,
    ...passwordFileOption,
    ...secretFileOption,
    ...clientTlsOptions,
    timeout: clusterTargetOptions.timeout,
  },
  examples: {
    '$0 login catenarys://admin@10.0.0.1': 'at a node; asks for the password',
    '$0 login catenary://10.0.0.1 --secret-file cluster.secret': 'remembers the path of the secret',
    '$0 login catenarys://ann@db1 --tls-ca ca.pem': 'trusts only this CA, and so replaces the pin',
  },
  epilogue: [
    'The profile is the file catenary/profile.json in $XDG_CONFIG_HOME or ~/.config. It holds the password, and only you can read it.',
    'The first login pins the CA of the cluster. A later one at these addresses keeps the pin, unless it names a CA.',
    'It also remembers the other processes, so commands work while this server is down. --url and CATENARY_URL override all but the pin.',
  ].join(' '),
  handler: async (args) => {
    const settings = await withPassword(connectionSettingsFromUrl(args, args.address))
    const target = await discoverClusterViaServer(resolveClusterTarget(args, settings))
    const { whyNoServerAnswered, clusterId, servers, coordinators, ticket } = target
    if (whyNoServerAnswered !== null || clusterId === undefined)
      throw new Error(`${whyNoServerAnswered}. Nothing was saved`)

    const { tls, secretFile, user } = settings
    const ca = target.tls?.ca
    const profile = {
      url: formatStoreUrl({ ...settings, clusterId, ...(tls && { tls: savedTlsOptions(tls) }) }),
      secretFile: secretFile && resolve(secretFile),
      servers,
      coordinators,
      ticket,
      ...(typeof ca === 'string' && { ca }),
    }
    const fingerprint = clusterCaFingerprint(target.tls?.ca ?? '')
    // Only a CA that the cluster has made itself has a fingerprint. With any other CA, later commands also
    // verify the host name. The first connection has not done that, so connect again before saving.
    if (target.learnsCa && fingerprint === null)
      await discoverClusterViaServer(resolveClusterTarget(args, { ...settings, servers, pinnedBy: profile }))
    writeProfile(profile)

    const who = user === undefined ? '' : ` as ${user}`
    printToStdout(
      `Commands now use the store at ${settings.servers.join(',')}${who}. Saved in ${profilePath()}.`,
    )
    if (fingerprint !== null)
      printToStdout(`Its CA is pinned. Clients pin it with ?fingerprint=${fingerprint} in their URL.`)
    for (const name of ['CATENARY_URL', 'CATENARY_SERVERS', 'CATENARY_COORDINATOR'])
      if (process.env[name])
        printToStderr(`catenary: ${name} is set, and overrides the profile: unset it to use the profile`)
  },
})

const withPassword = async (settings: ConnectionSettings): Promise<ConnectionSettings> =>
  settings.user === undefined || settings.password !== undefined
    ? settings
    : { ...settings, password: await askPassword(settings.user) }

/** Makes the paths absolute. The profile pins the CA itself, so its URL needs no fingerprint. */
const savedTlsOptions = ({ servername, fingerprint: _, ...paths }: UrlTlsOptions): UrlTlsOptions => ({
  ...Object.fromEntries(Object.entries(paths).map(([name, path]) => [name, resolve(path)])),
  ...(servername !== undefined && { servername }),
})

export const logoutCommand = defineCommand({
  command: 'logout',
  describe: 'Delete the profile that `catenary login` has saved, with its pin',
  examples: { '$0 logout': 'commands use the store of `catenary dev` again' },
  handler: () => {
    const path = profilePath()
    if (!existsSync(path)) return printToStdout(`There is no profile at ${path}.`)
    rmSync(path)
    printToStdout(`Deleted ${path}.`)
  },
})
