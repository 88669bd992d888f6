import { spawn } from 'node:child_process'
import { fileURLToPath } from 'node:url'

export interface Ended {
  readonly status: number | null
  readonly stdout: string
  readonly stderr: string
}

export const MAIN = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url))

interface RunOptions {
  readonly input?: string | Buffer
  readonly env?: Readonly<Record<string, string>>
}

/** Runs the built program and waits until it exits. */
export const catenary = (args: readonly string[], options: RunOptions = {}): Promise<Ended> =>
  startCatenary(args, options).ended

/** Starts the built program. It does not inherit the settings in the developer's environment. */
export function startCatenary(
  args: readonly string[],
  options: RunOptions = {},
): { readonly ended: Promise<Ended>; interrupt(): void } {
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('CATENARY_'))
  const child = spawn(process.execPath, [MAIN, ...args], {
    env: { ...Object.fromEntries(inherited), ...options.env },
  })
  const stdout: Buffer[] = []
  const stderr: Buffer[] = []
  child.stdout.on('data', (chunk) => stdout.push(chunk))
  child.stderr.on('data', (chunk) => stderr.push(chunk))
  child.stdin.on('error', () => {}) // the program may exit before it has read all input
  child.stdin.end(options.input ?? '')
  const text = (chunks: Buffer[]) => Buffer.concat(chunks).toString('utf8')
  const ended = new Promise<Ended>((resolve, reject) => {
    child.once('error', reject)
    child.once('close', (status) => resolve({ status, stdout: text(stdout), stderr: text(stderr) }))
  })
  return { ended, interrupt: () => child.kill('SIGINT') }
}

/** Runs a function for each item, with as much concurrency as the machine allows. */
export async function eachOf<Item>(
  items: readonly Item[],
  work: (item: Item) => Promise<void>,
): Promise<void> {
  const rest = [...items]
  const worker = async () => {
    for (let item = rest.shift(); item !== undefined; item = rest.shift()) await work(item)
  }
  await Promise.all([worker(), worker(), worker()])
}
