/** Apache ZooKeeper. Reads use a member's local state, optionally after a `sync`. */
import { existsSync } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import { delimiter } from 'node:path'
import {
  cachedExecutableOutput,
  type ExecutableVersion,
  missingOrOutdatedExecutableMessage,
  parseExecutableVersion,
} from './installed.ts'
import { releaseVersionAndYear } from './releases.ts'
import { sendTcpRequest } from './status-requests.ts'
import type { SystemUnderTest, SystemUnderTestOptions } from './system.ts'
import { THIRD_PARTY_SERVER_INSTALL_HINT } from './third-party-server-process.ts'
import { createThirdPartySystemUnderTest, type ThirdPartyStoreDefinition } from './third-party-store.ts'

const READS = {
  stale: 'not linearizable: a member answers from its own copy',
  sync: 'a sync precedes each read; that is linearizable only until a leader is deposed, because the leader answers it without a majority',
} as const

/** The jars of Debian's packages `zookeeper` and `libslf4j-java`. The first lists its other dependencies. */
const JAR = '/usr/share/java/zookeeper.jar'
const LOGGER_JAR = '/usr/share/java/slf4j-simple.jar'
/** `ZOOKEEPER_CLASSPATH` chooses another installation, such as the `lib/*` of Apache's own archive. */
const customClassPath = () => process.env['ZOOKEEPER_CLASSPATH']
const classPath = () => customClassPath() ?? [JAR, LOGGER_JAR].join(delimiter)
const MAIN_CLASS = 'org.apache.zookeeper.server.quorum.QuorumPeerMain'
const VERSION_MIN: ExecutableVersion = [3, 5, 0]
const PORT_INDEX = { client: 0, quorum: 1, election: 2 }
/** This timeout is long, because three JVMs may have to start on two busy cores. */
const READY_MS = 60_000

interface ZooKeeperTuning {
  readonly heap: readonly string[]
  readonly tickMs: number
}

/** ZooKeeper keeps its last 500 writes in memory. The heap must hold them even at one megabyte each. */
const DEFAULT_TUNING: ZooKeeperTuning = { heap: ['-Xms256m', '-Xmx2g'], tickMs: 2000 }

function missingInstallationMessage(): string | null {
  const absent =
    customClassPath() === undefined ? [JAR, LOGGER_JAR].find((jar) => !existsSync(jar)) : undefined
  if (absent !== undefined)
    return `zookeeper is not installed (no ${absent}): ${THIRD_PARTY_SERVER_INSTALL_HINT}`
  if (cachedExecutableOutput('java', ['-version']) === null)
    return `java is not installed: ${THIRD_PARTY_SERVER_INSTALL_HINT}`
  if (customClassPath() !== undefined && version() === null) return 'ZOOKEEPER_CLASSPATH has no ZooKeeper'
  return missingOrOutdatedExecutableMessage('zookeeper', version(), VERSION_MIN)
}

/** Asks the jar for its version. */
const version = () =>
  parseExecutableVersion(
    cachedExecutableOutput('java', ['-cp', classPath(), 'org.apache.zookeeper.version.VersionInfoMain']) ??
      '',
  )

const settings = ({ tickMs }: ZooKeeperTuning): string[] => [
  `tickTime=${tickMs}`,
  'initLimit=10',
  'syncLimit=5',
  'maxClientCnxns=0',
  'admin.enableServer=false',
  '4lw.commands.whitelist=srvr,mntr',
]

const javaFlags = ({ heap }: ZooKeeperTuning, { durability }: SystemUnderTestOptions): string[] => [
  ...heap,
  `-Dzookeeper.forceSync=${durability === 'memory' ? 'no' : 'yes'}`,
]

/** @param tuning - the heap size and the tick. Default: those that the comparison uses. */
export const createZooKeeperStoreDefinition = (
  tuning: ZooKeeperTuning = DEFAULT_TUNING,
  reads: keyof typeof READS = 'stale',
): ThirdPartyStoreDefinition => ({
  id: 'zookeeper',
  lacks: ['scan'],
  refusal: ({ durability }) =>
    durability === 'relaxed' ? 'it cannot sync periodically; use the durability durable or memory' : null,
  findInstallProblem: async () => missingInstallationMessage(),
  portsPerMember: 3,
  readyMs: READY_MS,
  async command({ directory, ports }, all, options) {
    const index = all.findIndex((member) => member.directory === directory)
    const serverLines = all.map(
      (member, i) =>
        `server.${i + 1}=127.0.0.1:${member.ports[PORT_INDEX.quorum]}:${member.ports[PORT_INDEX.election]}`,
    )
    const lines = [
      `dataDir=${directory}/data`,
      'clientPortAddress=127.0.0.1',
      `clientPort=${ports[PORT_INDEX.client]}`,
      ...settings(tuning),
      ...(all.length === 1 ? [] : serverLines),
    ]
    await mkdir(`${directory}/data`)
    await writeFile(`${directory}/data/myid`, `${index + 1}\n`)
    await writeFile(`${directory}/zoo.cfg`, `${lines.join('\n')}\n`)
    const logLevel = '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn'
    const flags = [...javaFlags(tuning, options), logLevel, '-cp', classPath()]
    return ['java', ...flags, MAIN_CLASS, `${directory}/zoo.cfg`]
  },
  isReady: async ({ ports }) => (await fetchZooKeeperMode(ports[PORT_INDEX.client])) !== null,
  async leads({ name, ports }) {
    const mode = await fetchZooKeeperMode(ports[PORT_INDEX.client])
    if (mode === null) throw new Error(`${name} does not serve`)
    return mode !== 'follower'
  },
  describe: (options) => ({
    ...releaseVersionAndYear('ZooKeeper', version()),
    reads: READS[reads],
    durability:
      options.durability === 'memory'
        ? 'never synced (forceSync=no)'
        : 'synced on a majority before it is acknowledged (forceSync=yes, the default)',
    flags: [...javaFlags(tuning, options), ...settings(tuning)],
    client:
      'two pipelined sessions with each member, in turn: one for reads and one for writes, because a read waits for the earlier writes of its session',
  }),
  target: ({ near }) => ({ kind: 'zookeeper', endpoints: near, reads }),
})

export const createZooKeeperSystemUnderTest = (reads: keyof typeof READS): SystemUnderTest =>
  createThirdPartySystemUnderTest(createZooKeeperStoreDefinition(DEFAULT_TUNING, reads))

/** Returns `leader`, `follower` or `standalone`, or null while the member does not serve. */
export async function fetchZooKeeperMode(clientPort = 0): Promise<string | null> {
  const answer = await sendTcpRequest(clientPort, 'srvr', () => false)
  return /^Mode: (\w+)$/m.exec(answer)?.[1] ?? null
}
