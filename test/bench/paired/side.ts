import { type ChildProcess, fork } from 'node:child_process'
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { buildOfCommit, LAST_RELEASE_COMMIT } from '../../support/build-of-commit.ts'

/** One of the things that are compared: a build, and how it is run. */
export interface Side {
  /** The side as the command line gave it. */
  readonly name: string
  /** The folder of a built checkout. */
  readonly folder: string
  /** The Node.js binary of the servers and of the client. */
  readonly node: string
  readonly replicas: number
  readonly chains: number
  readonly durability: 'sync' | 'interval' | 'memory'
  /** Environment variables of the servers, the coordinator and the client. */
  readonly env: Readonly<Record<string, string>>
}

/**
 * What a side is asked to do. It answers with `Figures`.
 * - `prepare` writes the keys, and connects the clients.
 * - `limit` sets the CPU limit of the workload.
 * - `slice` carries the load for `ms`, and answers with its `rate`.
 * - `total` answers with the figures of all slices since the last `total`.
 */
export interface Order {
  readonly type: 'prepare' | 'limit' | 'slice' | 'total'
  readonly workloadName: string
  readonly ms: number
}

/** The figures that a side has measured, by their names. */
export type Figures = Readonly<Record<string, number>>

/** Parses `FOLDER[,NAME=VALUE]...`. A name in capitals is an environment variable. */
export function parseSide(name: string): Side {
  const [given = '', ...settings] = name.split(',')
  const folder = given === 'base' ? buildOfCommit(LAST_RELEASE_COMMIT) : given
  if (!existsSync(resolve(folder, 'dist/cli/main.js'))) throw new Error(`${folder} holds no build`)
  let side: Side = {
    name,
    folder: resolve(folder),
    node: process.execPath,
    replicas: 3,
    chains: 1,
    durability: 'sync',
    env: {},
  }
  for (const setting of settings) {
    const [, key = '', value = ''] = /^(\w+)=(.*)$/.exec(setting) ?? []
    if (key === 'node') side = { ...side, node: value }
    else if (key === 'replicas' || key === 'chains') side = { ...side, [key]: parseCount(key, value) }
    else if (key === 'durability' && (value === 'sync' || value === 'interval' || value === 'memory'))
      side = { ...side, durability: value }
    else if (/^[A-Z][A-Z0-9_]*$/.test(key)) side = { ...side, env: { ...side.env, [key]: value } }
    else
      throw new Error(
        `"${setting}": use node=PATH, replicas=N, chains=N, durability=sync|interval|memory or VARIABLE=VALUE`,
      )
  }
  return side
}

export function parseCount(name: string, text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new Error(`${name} must be a positive whole number, not "${text}"`)
  return Number(text)
}

/** The process that runs the cluster of one side, and is its client (`side-process.ts`). */
export class RunningSide {
  readonly #child: ChildProcess
  readonly #exited: Promise<unknown>
  readonly #name: string

  constructor(side: Side) {
    const program = fileURLToPath(new URL('side-process.js', import.meta.url))
    this.#name = side.name
    this.#child = fork(program, [JSON.stringify(side)], {
      execPath: side.node,
      env: { ...process.env, ...side.env },
    })
    this.#exited = new Promise((resolve) => this.#child.once('exit', resolve).on('error', resolve))
  }

  /** Waits for the next answer. The first one says that the cluster serves. */
  answer(): Promise<Figures> {
    return Promise.race([
      new Promise<Figures>((resolve) => this.#child.once('message', resolve)),
      this.#exited.then((cause) => Promise.reject(new Error(`the side ${this.#name} has ended: ${cause}`))),
    ])
  }

  run(order: Order): Promise<Figures> {
    this.#child.send(order)
    return this.answer()
  }

  async stop(): Promise<void> {
    if (this.#child.connected) this.#child.disconnect()
    await this.#exited
  }
}
