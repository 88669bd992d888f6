/** The text of a node's first start, which says how to add nodes and how to connect. */

import { formatStoreUrl } from '../../client/url.ts'
import { formatAddress } from '../../protocol/address.ts'
import { quoteForShell } from '../../runtime/shell-word.ts'
import { type NodeDirectory, readTrimmedFile } from './node-directory.ts'
import { hasExpired } from './token.ts'

export interface WelcomeOptions {
  readonly directory: NodeDirectory
  /** Whether the node's host is a loopback address, which other machines cannot reach. */
  readonly isLoopback: boolean
  /** Whether further nodes join by `--peers`, and so need no token. */
  readonly hasPeers: boolean
  /** False if the Redis port serves clients of Redis Cluster. */
  readonly isRedisProxy: boolean
  /** Whether to print a token. It yields the secret, so it goes only to a terminal, and never into a log. */
  readonly showsToken: boolean
}

/**
 * Returns the text. Only the first node has the passwords, so only its text says how applications connect. The
 * other nodes only say how to log in for commands.
 */
export function welcomeText(options: WelcomeOptions): string {
  const { directory, hasPeers } = options
  const store = storeUrlParts(directory)
  const login = `  catenary login ${quoteForShell(formatStoreUrl(store))} --secret-file ${quoteForShell(directory.secretFile)}`
  const forCommands = ['For commands on this machine, such as `catenary health`, run once:', login, '']
  const appPassword = directory.state.number === 1 ? readTrimmedFile(directory.passwordFile('app')) : null
  if (appPassword === null) return ['', ...forCommands].join('\n')
  // Print the password only to a terminal. Other output is usually stored, for example in a journal.
  const password = process.stdout.isTTY ? appPassword : 'PASSWORD'
  return [
    '',
    ...(hasPeers ? [] : addNodeLines(options)),
    'Only this node has the first passwords: keep a copy elsewhere.',
    `Applications connect to this URL; the password is in ${directory.passwordFile('app')}:`,
    `  ${formatStoreUrl({ ...store, user: 'app', password })}`,
    'Later, add the other nodes to it with commas, so that applications can start while this one is down.',
    ...redisAndHttpLines(options, password),
    '',
    ...forCommands,
  ].join('\n')
}

function storeUrlParts(directory: NodeDirectory) {
  const { host, ports, usesTls, tlsFiles } = directory.state
  const fingerprint = directory.caFingerprint
  const files = {
    ...(fingerprint !== null && { fingerprint }),
    ...(tlsFiles?.ca && { ca: tlsFiles.ca }),
    ...(tlsFiles?.mutual && { cert: tlsFiles.cert, key: tlsFiles.key }),
  }
  return { servers: [formatAddress({ host, port: ports.port })], ...(usesTls && { tls: files }) }
}

function addNodeLines({ directory, isLoopback, showsToken }: WelcomeOptions): string[] {
  const { tlsFiles, firstTokens } = directory.state
  const record = showsToken ? firstTokens.find((candidate) => !hasExpired(candidate)) : undefined
  const token = record === undefined ? '<token>' : directory.token(record)
  const tlsOptions = tlsFiles === null ? '' : ' --tls-cert <file> --tls-key <file> --tls-ca <file>'
  return [
    isLoopback
      ? 'To add a node, run this with its own directory and loopback address; other machines cannot join:'
      : 'To add a node, run this on another machine:',
    `  catenary node --data ${isLoopback ? '<its directory>' : './data'} --host <its address> --join ${token}${tlsOptions}`,
    `A token expires after an hour. \`catenary node token --data ${quoteForShell(directory.path)}\` prints a new one.`,
    '',
  ]
}

function redisAndHttpLines({ directory, isRedisProxy }: WelcomeOptions, password: string): string[] {
  const { host, ports, usesTls, tlsFiles } = directory.state
  const ca = tlsFiles === null ? directory.caFile : tlsFiles.ca
  const redis = formatAddress({ host, port: ports['redis-port'] })
  const http = formatAddress({ host, port: ports['http-port'] })
  const caHint = usesTls && ca ? `, with the CA ${ca}` : ''
  const caOption = usesTls && ca ? `--cacert ${quoteForShell(ca)} ` : ''
  return [
    `Redis clients ${isRedisProxy ? 'without' : 'in'} cluster mode connect to any node${caHint}:`,
    `  redis${usesTls ? 's' : ''}://app:${encodeURIComponent(password)}@${redis}`,
    ...(isRedisProxy
      ? [
          'To survive the loss of a node, give them all nodes as sentinels. The name of the master is `mymaster`.',
        ]
      : []),
    'Any node also serves keys over HTTP:',
    `  curl ${caOption}-u app http${usesTls ? 's' : ''}://${http}/kv`,
  ]
}
