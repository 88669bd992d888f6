import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { bracketedHost, unbracketedHost } from '../../protocol/address.ts'
import { serverOutput } from '../../runtime/server-output.ts'
import type { DevStore } from '../../server/node/local/dev-store.ts'
import { LOOPBACK_ADDRESS } from '../../server/node/local/forwarder.ts'
import { LOCAL_STORE_REPLICAS_MAX } from '../../server/node/local/test-store-messages.ts'
import { defineCommand } from '../command.ts'
import { profilePath } from '../connection/profile.ts'
import { serveDevPageOnDemand } from '../dev/lazy-page.ts'
import { chooseDevPorts, DEFAULT_DEV_PORTS } from '../dev/ports.ts'
import { QuietLog } from '../dev/quiet-log.ts'
import { allowInsecureBindOption, refuseInsecureBind } from '../options/insecure-bind.ts'
import { requireIntegerInRange } from '../options/number-ranges.ts'
import { numberOption, stringOptionWithDefault } from '../options/option-kinds.ts'
import { UsageError } from '../options/parse-values.ts'
import { readSecretOption, secretFileOption } from '../options/secret-option.ts'
import { logLevelOption } from '../options/shared-options.ts'
import { printToStderr, printToStdout } from '../output/print.ts'
import { runServerUntilSignal } from '../run-until-signal.ts'

export const devCommand = defineCommand({
  command: 'dev',
  describe: 'Run a whole, durable store in one process on this machine',
  options: {
    data: stringOptionWithDefault(
      './catenary-data',
      'Folder for the data. If it contains a store, that store is started',
    ),
    replicas: numberOption(
      `Members of the chain, 1 to ${LOCAL_STORE_REPLICAS_MAX}. Default: as at the last start, or 1`,
    ),
    host: stringOptionWithDefault(
      LOOPBACK_ADDRESS,
      'Address to listen on. 0.0.0.0 lets containers connect, and needs --secret-file or --insecure',
    ),
    port: numberOption(`Port for the client and the commands. Default: ${DEFAULT_DEV_PORTS.port}`),
    'redis-port': numberOption(`Port for any Redis client. Default: ${DEFAULT_DEV_PORTS['redis-port']}`),
    'page-port': numberOption(`Port of the live page. Default: ${DEFAULT_DEV_PORTS['page-port']}`),
    'http-port': numberOption(
      `Port of /kv for curl, and of /readyz and /metrics. Default: ${DEFAULT_DEV_PORTS['http-port']}`,
    ),
    'coordinator-port': numberOption(
      `Port for ZooKeeper clients. Default: ${DEFAULT_DEV_PORTS['coordinator-port']}`,
    ),
    ...secretFileOption,
    ...allowInsecureBindOption,
    'log-level': {
      choices: logLevelOption['log-level'].choices,
      describe: 'Log JSON lines on standard error',
      defaultDescription: 'warnings, as plain lines',
    },
  },
  examples: {
    '$0 dev': 'a store for connect(), redis-cli and catenary put',
    '$0 dev --replicas 3': 'a chain of three; the page shows it',
    '$0 dev --data ./other --port 7011': 'a second store',
    '$0 dev --host 0.0.0.0 --secret-file dev.secret': 'for containers, with logins',
  },
  epilogue: [
    'Port 0 takes a free one. If a default port is taken, the next free one is used.',
    'It encrypts nothing. For other machines, use catenary node.',
  ].join('\n'),
  hostsStore: true,
  handler: async (args) => {
    if (args.data === '') throw new UsageError('--data: name a folder')
    if (args.replicas !== undefined)
      requireIntegerInRange(args.replicas, '--replicas', 1, LOCAL_STORE_REPLICAS_MAX)
    const host = unbracketedHost(args.host)
    const ports = await chooseDevPorts({ ...args, host })
    await refuseInsecureBind(args, host, '--host')
    const secretFile = args['secret-file']
    const secret = readSecretOption(args)
    if (secret?.tls)
      throw new UsageError(
        '--secret-file: this secret belongs to a cluster of nodes. `catenary secret` makes a new one',
      )
    const log = new QuietLog()
    const start: Parameters<typeof runServerUntilSignal>[1] = async (logger) => {
      const { startDevStore } = await import('../../server/node/local/dev-store.ts')
      const store = await startDevStore({
        directory: resolve(args.data),
        replicas: args.replicas,
        host,
        secret,
        ports: {
          native: ports.port,
          http: ports['http-port'],
          redis: ports['redis-port'],
          coordinator: ports['coordinator-port'],
        },
        logger,
      })
      const page = await serveDevPageOnDemand({ port: ports['page-port'], secretFile }, store, logger)
      log.onReady()
      for (const warning of [...takenPortWarnings(args, store), ...otherStoreWarnings(store)])
        printToStderr(warning)
      printToStdout(readyText(store, { directory: args.data, pageUrl: page.url, secretFile }))
      return {
        async stop() {
          log.onStop()
          await page.close()
          await store.stop()
        },
      }
    }
    const level = args['log-level']
    const destination = level === undefined ? log : serverOutput().stderr
    await runServerUntilSignal(level ?? 'warn', start, destination, { stopsAtHangup: true })
  },
})

/** Warns of each default port that is taken, because clients without an address would reach its owner. */
function takenPortWarnings(
  given: Readonly<Record<'port' | 'redis-port' | 'coordinator-port', number | undefined>>,
  { ports }: DevStore,
): string[] {
  const taken = [
    ['port', ports.native, 'connect() and the commands need the URL below, for example in CATENARY_URL'],
    ['redis-port', ports.redis, `Redis clients need port ${ports.redis}`],
    ['coordinator-port', ports.coordinator, `ZooKeeper clients need port ${ports.coordinator}`],
  ] as const
  return taken
    .filter(([option, port]) => given[option] === undefined && port !== DEFAULT_DEV_PORTS[option])
    .map(([option, , advice]) => `Port ${DEFAULT_DEV_PORTS[option]} is taken, so ${advice}.`)
}

/** Warns if commands without an address go to another store, which may be one with real data. */
function otherStoreWarnings({ host, ports }: DevStore): string[] {
  const url = process.env['CATENARY_URL'] ?? ''
  if (url.includes(`${bracketedHost(host)}:${ports.native}`) || url.includes(`localhost:${ports.native}`))
    return []
  if (url !== '') return ['CATENARY_URL is set, so connect() and the commands use the store that it names.']
  if (!existsSync(profilePath())) return []
  return ['Commands use the store of `catenary login`. For this one, give --url, or run `catenary logout`.']
}

function readyText(
  store: DevStore,
  { directory, pageUrl, secretFile }: { directory: string; pageUrl: string; secretFile: string | undefined },
): string {
  const { replicas, ports } = store
  const host = bracketedHost(store.host)
  const authority = secretFile === undefined ? host : `USER:PASSWORD@${host}`
  const addUser = `catenary user add USER write: --url catenary://${host}:${ports.native} --secret-file ${secretFile}`
  const chain = replicas === 1 ? '1 replica' : `a chain of ${replicas} replicas`
  return [
    `Catenary is ready: ${chain}, data in ${directory}. Ctrl-C stops it.`,
    '',
    `  client  await connect('catenary://${authority}:${ports.native}')`,
    `  Redis   redis-cli -u redis://${authority}:${ports.redis}`,
    `  HTTP    curl http://${authority}:${ports.http}/kv`,
    `  page    ${pageUrl}`,
    ...(secretFile === undefined ? [] : [`  users   ${addUser}`]),
  ].join('\n')
}
