/** Follows the examples of a page on separate hosts, as a person would who reads it. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { until } from './cluster.ts'
import { commandsOf, type Example, FIRST_HOST, fileNameOf, HOSTS, keepsRunning } from './examples.ts'
import { Hosts, type Job } from './hosts.ts'
import { joinTokenIn } from './join-token.ts'

/** This only catches a command that hangs. `catenary compare` takes minutes. */
const COMMAND_TIMEOUT_MS = 1_200_000

export class Reader {
  readonly hosts: Hosts
  /** The text that the reader types if the next command asks a question. */
  answer: string | null = null
  /** The token that a command has printed last. */
  #token = ''

  constructor(hosts: Hosts) {
    this.hosts = hosts
  }

  /** Runs an example, and returns what its commands have printed. It throws if one of them fails. */
  async follow(example: Example): Promise<string> {
    if (/^(js|javascript)$/.test(example.language)) {
      writeFileSync(join(this.hosts.home(FIRST_HOST), fileNameOf(example)), example.code)
      return this.type(`node ${fileNameOf(example)}`)
    }
    if (example.language !== 'sh') throw new Error(`write this example in sh or js:\n${example.code}`)
    let output = ''
    for (const { host, text } of commandsOf(example)) output += await this.type(text, host)
    return output
  }

  /** Types a command, and returns its output when it has ended, or is ready if it keeps running. */
  async type(command: string, host = FIRST_HOST): Promise<string> {
    // This test runs inside `npm run test:long`, after `npm ci`.
    if (command.startsWith('npm ci')) return ''
    const [, verb, unit] = /^systemctl (start|stop|restart) (\S+)$/.exec(command) ?? []
    if (unit !== undefined) {
      if (verb !== 'start') await this.stop(unit, host)
      if (verb !== 'stop') this.hosts.start(host, this.#service(unit, host).command)
      return ''
    }
    const typed = command.replace('<token>', this.#token)
    const job = keepsRunning(typed) ? await this.#start(typed, host) : await this.#run(typed, host)
    this.#token = joinTokenIn(job.output) || this.#token
    return job.output
  }

  /** Stops the process that a unit of systemd would run, and checks that it ends cleanly. */
  async stop(unit: string, host: string): Promise<void> {
    const job = this.#service(unit, host)
    if ((await job.end('SIGTERM')) !== 0) throw failure(job, 'has not stopped cleanly')
  }

  /** Returns the running jobs of all hosts whose command contains `text`. */
  running(text: string): Job[] {
    const jobs = HOSTS.flatMap((host) => this.hosts.jobsOn(host))
    return jobs.filter((job) => job.isRunning && job.command.includes(text))
  }

  /** Waits until `catenary health` finds no problem. */
  async untilHealthy(): Promise<void> {
    await this.type(
      'for _ in $(seq 60); do catenary health > health.txt 2>&1 && exit; sleep 1; done; cat health.txt; false',
    )
  }

  /** The hosts run no systemd. A unit stands for the command that an earlier example has started. */
  #service(unit: string, host: string): Job {
    const instance = unit.split('@')[1]
    const text = instance === undefined ? 'catenary node' : `--id ${instance} `
    const job = this.hosts.jobsOn(host).find(({ command }) => keepsRunning(command) && command.includes(text))
    if (job === undefined) throw new Error(`${host} has no service ${unit}`)
    return job
  }

  async #run(command: string, host: string): Promise<Job> {
    const { answer } = this
    this.answer = null
    // The program `script` gives the command a terminal.
    const line = answer === null ? command : `echo ${answer} | script -qec '${command}' /dev/null`
    const job = this.hosts.start(host, line)
    const timer = setTimeout(() => job.end('SIGKILL'), COMMAND_TIMEOUT_MS)
    const status = await job.ended
    clearTimeout(timer)
    if (status !== 0) throw failure(job, `has ended with status ${status}`)
    return job
  }

  async #start(command: string, host: string): Promise<Job> {
    const isNode = command.includes('catenary node')
    const job = this.hosts.start(host, command)
    const untilPrinted = (text: RegExp) =>
      until(`${command} prints ${text}`, () => {
        if (!job.isRunning) throw failure(job, 'has ended')
        return text.test(job.output)
      })
    await untilPrinted(isNode || command.includes('catenary dev') ? /is ready|Not ready yet/ : /\S/)
    if (command.includes('catenary lab')) await untilPrinted(/^http:\/\//m)
    if (isNode && this.running('catenary node').length === 3) await untilPrinted(/Any one node may fail/)
    return job
  }
}

const failure = (job: Job, what: string) => new Error(`${job.host}: ${job.command} ${what}:\n${job.output}`)

/** Runs a story on new hosts. If it fails, their files and logs are kept. */
export async function withReader(story: (reader: Reader) => Promise<void>): Promise<void> {
  const hosts = await Hosts.open()
  try {
    await story(new Reader(hosts))
  } catch (error) {
    await hosts.close({ keepsFiles: true })
    throw new Error(`the logs are in ${hosts.directory}`, { cause: error })
  }
  await hosts.close({ keepsFiles: false })
}
