/** Apache ZooKeeper with three members. Reads use a member's local state, optionally after a `sync`. */
import { existsSync } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import type { SystemOptions, Variant } from '../system.ts'
import { until } from '../until.ts'
import { missingUnless, outputOf, versionIn, versionText } from './installed.ts'
import { ask, PEERS_ADVICE } from './peer-process.ts'
import { type Peer, peerSystem } from './peer-system.ts'

/**
 * From Debian's packages `zookeeper` and `libslf4j-java`. The first jar lists its other dependencies itself.
 */
const JAR = '/usr/share/java/zookeeper.jar'
const LOGGER_JAR = '/usr/share/java/slf4j-simple.jar'
const MAIN = 'org.apache.zookeeper.server.quorum.QuorumPeerMain'
/** Generous, because three JVMs may have to start on two busy cores. */
const READY_MS = 60_000

interface JavaOptions {
  readonly heap: readonly string[]
  readonly tickMs: number
}

/** ZooKeeper keeps its last 500 writes in memory. The heap must hold them even at one megabyte each. */
const MEASURED: JavaOptions = { heap: ['-Xms256m', '-Xmx2g'], tickMs: 2000 }

function missing(): string | null {
  if (!existsSync(JAR)) return `zookeeper is not installed (no ${JAR}): ${PEERS_ADVICE}`
  if (!existsSync(LOGGER_JAR)) return `zookeeper has no logger (no ${LOGGER_JAR}): ${PEERS_ADVICE}`
  if (outputOf('java', ['-version']) === null) return `java is not installed: ${PEERS_ADVICE}`
  return missingUnless('zookeeper', version(), [3, 5, 0])
}

/** Asks the jar for its version. */
const version = () =>
  versionIn(outputOf('java', ['-cp', JAR, 'org.apache.zookeeper.version.VersionInfoMain']) ?? '')

const settings = ({ tickMs }: JavaOptions): string[] => [
  `tickTime=${tickMs}`,
  'initLimit=10',
  'syncLimit=5',
  'maxClientCnxns=0',
  'admin.enableServer=false',
  '4lw.commands.whitelist=srvr,mntr',
]

const javaFlags = ({ heap }: JavaOptions, { durability }: SystemOptions): string[] => [
  ...heap,
  `-Dzookeeper.forceSync=${durability === 'memory' ? 'no' : 'yes'}`,
]

/** @param java - options for the JVMs. Default: those that the comparison uses. */
export const zookeeperPeer = (java: JavaOptions = MEASURED): Peer => ({
  id: 'zookeeper',
  title: 'Apache ZooKeeper',
  effort: { ways: 2, startMs: 3500 },
  lacks: ['scan'],
  supports: ({ durability, replicas }) => replicas % 2 === 1 && durability !== 'relaxed',
  missing: async () => missing(),
  portsEach: 3,
  readyMs: READY_MS,
  async command({ directory, ports }, all, options) {
    const index = all.findIndex((member) => member.directory === directory)
    const lines = [
      `dataDir=${directory}/data`,
      'clientPortAddress=127.0.0.1',
      `clientPort=${ports[0]}`,
      ...settings(java),
      ...(all.length === 1
        ? []
        : all.map((member, i) => `server.${i + 1}=127.0.0.1:${member.ports[1]}:${member.ports[2]}`)),
    ]
    await mkdir(`${directory}/data`)
    await writeFile(`${directory}/data/myid`, `${index + 1}\n`)
    await writeFile(`${directory}/zoo.cfg`, `${lines.join('\n')}\n`)
    const logLevel = '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn'
    const flags = [...javaFlags(java, options), logLevel, '-cp', `${JAR}:${LOGGER_JAR}`]
    return ['java', ...flags, MAIN, `${directory}/zoo.cfg`]
  },
  isReady: async ({ ports }) => (await modeOf(ports[0])) !== null,
  partOf: async ({ ports }) => (await modeOf(ports[0])) ?? 'unknown',
  describe: (options) => ({
    version: versionText(version()),
    durability:
      options.durability === 'memory'
        ? 'none (forceSync=no: the log is written, never waited for)'
        : 'fsync of the log of a majority before a write is acknowledged (forceSync=yes, the default)',
    flags: [
      ...javaFlags(java, options),
      ...settings(java),
      'sync, then read: the leader answers sync without asking a majority, so such a read is linearizable only while the leader is not deposed',
    ],
    client:
      'raw frames of the client protocol, no promise per operation, one write per iteration; two sessions with each member, one for reads and one for writes ' +
      '(a session is answered in order, so reads behind writes would wait for them), round robin; the CPU share of the load process is recorded with every run',
  }),
  variants: zookeeperVariants,
})

export const zookeeper = peerSystem(zookeeperPeer())

export function zookeeperVariants(endpoints: readonly string[]): readonly Variant[] {
  const target = { kind: 'zookeeper', endpoints } as const
  return [
    { name: 'any member', level: 'stale', target: { ...target, reads: 'stale' } },
    { name: 'sync, then read', level: 'linearizable', target: { ...target, reads: 'sync' } },
  ]
}

/** Waits until a member leads or follows. @throws where it does neither in time. */
export const untilServing = (clientPort: number): Promise<string> =>
  until(`port ${clientPort} does not serve`, READY_MS, () => modeOf(clientPort))

/** Returns `leader`, `follower` or `standalone`, or null while the member does not serve. */
export async function modeOf(clientPort = 0): Promise<string | null> {
  const answer = await ask(clientPort, 'srvr', () => false)
  return /^Mode: (\w+)$/m.exec(answer)?.[1] ?? null
}
