import type { InferredOptionTypes } from 'yargs'
import type { ClientAddresses } from '../../learn/live/watch-cluster.ts'
import { UsageError } from '../arguments.ts'
import { command } from '../command.ts'
import { authorizationOf, credentialsOptions } from '../credentials.ts'
import { text } from '../option-kinds.ts'
import { clusterOption, coordinatorOption, parseAddress, splitList, transportOption } from '../options.ts'
import { note, say } from '../output.ts'
import { credentialsFor, storeOptions } from '../store.ts'
import { clientTlsOptions, tlsOf } from '../tls-options.ts'
import { refuseOtherOptions } from '../unused-options.ts'
import { healthPage } from './health.ts'
import { boardCommand } from './lab/board.ts'
import { gradeCommand } from './lab/grade.ts'
import { portOption, servePage } from './lab/serve.ts'

const options = {
  ...portOption,
  connect: text(
    'Running cluster to show: http ports of its processes, host:port,...; or client ports of some data servers',
  ),
  coordinator: text(
    'For the health page: client addresses of the coordinators, if --connect names none of them',
  ),
  export: text('Folder to write the page and the guide into, as a site that any web server can host'),
  ...transportOption,
  ...clusterOption,
  ...credentialsOptions,
  ...clientTlsOptions,
} as const

type Arguments = InferredOptionTypes<typeof options>

export const labCommand = command({
  command: 'lab',
  describe: 'Serve the teaching page; show a running cluster on it; grade a student’s replica',
  commands: [gradeCommand, boardCommand],
  options,
  examples: {
    '$0 lab': 'the page, with the real code in the browser',
    '$0 lab --connect 127.0.0.1:8001,127.0.0.1:8002': 'and a running cluster, live',
    '$0 lab --export site': 'files for the web server of a course',
  },
  epilogue: [
    'Name the http ports of servers and coordinators (--http-port of each) to see everything: roles, terms, rates, latencies.',
    'One data server is enough, by its http port or its client port: the page finds the other members, also those that join later.',
  ].join('\n'),
  handler: async (args) => (args.export === undefined ? serve(args) : writeSite(args.export, args)),
})

async function writeSite(directory: string, { connect }: Arguments): Promise<void> {
  if (directory === '') throw new UsageError('--export: name a folder')
  if (connect !== undefined)
    throw new UsageError('--export writes files, which cannot show a cluster; leave out --connect')
  refuseOtherOptions(['export'], 'does nothing beside --export')
  const { exportSite } = await import('../../learn/page/serve/export-site.ts')
  say(`Wrote ${await exportSite(directory)} files to ${directory}.`)
  note('index.html is the page. guide/index.html is the guide, which needs no JavaScript.')
}

async function serve(args: Arguments): Promise<void> {
  const { port, connect, cluster, transport } = args
  if (connect === undefined) refuseOtherOptions(['port'], 'is for --connect')
  const addresses = connect === undefined ? null : splitList(connect)
  if (addresses?.length === 0) throw new UsageError('--connect: name at least one host:port')
  for (const address of addresses ?? []) checkAddress(address)
  const authorization = authorizationOf(args)
  const credentials = credentialsFor(args)
  const tls = tlsOf(args)
  const watch =
    addresses === null ? {} : { watch: { addresses, cluster, transport, authorization, credentials, tls } }
  const health = ({ servers, coordinators }: ClientAddresses) =>
    healthPage({
      ...args,
      timeout: '3s',
      servers: servers.join(',') || storeOptions.servers.default,
      coordinator: args.coordinator ?? (coordinators.join(',') || coordinatorOption.coordinator.default),
    })
  await servePage({ port, health, ...watch })
}

function checkAddress(address: string): void {
  try {
    parseAddress(address, '--connect')
  } catch (error) {
    throw new UsageError((error as Error).message)
  }
}
