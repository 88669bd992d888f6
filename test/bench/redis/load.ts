/** The load of one row on one server, made by Redis's own tools. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { cpuUsOf } from '../slices.ts'
import { KEYS, type Row } from './rows.ts'
import type { Server } from './servers.ts'

const run = promisify(execFile)

export interface Slice {
  readonly requests: number
  readonly seconds: number
  /** The server's CPU time for all requests. */
  readonly cpuUs: number
}

export const SLICE_MS = 200
const CONNECTIONS = 16
const PIPELINED = 16
/**
 * A server that needs more CPU time than this for a request gets one request at a time. It gains nothing from
 * pipelines, and would need seconds for those of one slice.
 */
const SLOW_US = 5000
const PROBES = 3
const PROBE_REQUESTS = 8

/** Sends inline commands. @throws if the server answers one with an error. */
export async function fill({ words }: Server, commands: readonly string[]): Promise<void> {
  const filled = run('redis-cli', [...words, '--pipe', '--pipe-timeout', '0'])
  filled.child.stdin?.end(`${commands.join('\r\n')}\r\n`)
  await filled
}

export class Load {
  /** Whether the server gets one request at a time, because it is too slow for more. */
  isSlow = true
  readonly #server: Server
  readonly #row: Row
  /** The length of the next slice. redis-benchmark has no time limit, so we derive it from the last rate. */
  #count = 0

  constructor(server: Server, row: Row) {
    this.#server = server
    this.#row = row
  }

  /** Finds out whether the server is too slow for pipelines. */
  async probe(): Promise<void> {
    // The first requests meet code that is not compiled yet, so one slow slice does not decide.
    for (let i = 0; i < PROBES && this.isSlow; i++) {
      this.#count = PROBE_REQUESTS
      const { cpuUs, requests } = await this.slice()
      this.isSlow = cpuUs / requests > SLOW_US
    }
  }

  /** @throws if the server answers a request with an error. */
  async slice(): Promise<Slice> {
    const { requests } = this.#row
    const [connections, pipelined] = this.isSlow ? [1, 1] : [CONNECTIONS, PIPELINED]
    const outstanding = connections * pipelined
    const each = outstanding * Math.ceil(this.#count / requests.length / outstanding)
    const options = `${this.#server.words.join(' ')} -c ${connections} -P ${pipelined} -n ${each} -r ${KEYS} --csv`
    const cpuBeforeUs = cpuUsOf(this.#server.pid)
    let seconds = 0
    for (const request of requests) {
      const { stdout } = await run('redis-benchmark', `${options} ${request}`.split(' '))
      const rate = Number(stdout.trim().split('\n').at(-1)?.split('","')[1])
      // redis-benchmark counts whole milliseconds. For less than one, 7.0 prints `inf`, and 8.8 prints 0.
      seconds += rate > 0 ? each / rate : 0.001
    }
    const count = each * requests.length
    this.#count = ((count / seconds) * SLICE_MS) / 1000
    return { requests: count, seconds, cpuUs: cpuUsOf(this.#server.pid) - cpuBeforeUs }
  }
}
