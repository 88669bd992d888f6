/**
 * Stores on a data server's own disk what it knows about its cluster: the cluster's options, and the newest
 * configuration of each of its chains. `catenary coordinator recover` uses this to restore coordinators that
 * have lost their data. A server also starts from it when no coordinator answers.
 */

import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { crashOnBug } from '../../client/crash-on-bug.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { ClusterOptions } from '../../protocol/cluster.ts'
import { asChainId, type ChainId } from '../../protocol/ids.ts'
import { asError } from '../../runtime/as-error.ts'
import { chainConfigFromJson, clusterOptionsFromJson } from '../../runtime/cluster-znodes.ts'
import { writeFileAtomicallyAsync, writeJsonAtomicallyAsync } from '../../runtime/storage/atomic-file.ts'
import { hasWrongChecksum, withChecksum } from '../../runtime/storage/checked-json.ts'
import { syncDirectoryAsync } from '../../runtime/storage/wal/segments.ts'

const OPTIONS = 'cluster.json'
const CONFIGURATIONS = 'configurations'

export class SavedClusterState {
  readonly #directory: string
  readonly #chains = new Map<ChainId, ChainConfig>()
  #options: ClusterOptions | null = null
  /** The writes run in the background, one after the other. None runs after one has failed. */
  #writes: Promise<void> = Promise.resolve()
  #failure: Error | null = null
  /** Called once if a write in the background fails. */
  onFailure: (error: Error) => void = () => {}
  /** Called after every change of the options. */
  onOptions: (options: ClusterOptions) => void = () => {}
  /** Called before options or a configuration are stored. If it throws, that write has failed. */
  beforeStoring: (stored: Pick<ClusterOptions, 'protocolVersion'>) => void = () => {}

  /**
   * @param directory - the data directory. A damaged file counts as missing, because the
   * coordinators or the other members have the same information.
   */
  constructor(directory: string) {
    this.#directory = directory
    const options = join(directory, OPTIONS)
    if (existsSync(options)) this.#options = clusterOptionsFromJson(readChecked(options))
    const configurations = join(directory, CONFIGURATIONS)
    for (const name of existsSync(configurations) ? readdirSync(configurations) : []) {
      const chain = asChainId(name.replace(/\.json$/, ''))
      const config = name.endsWith('.json')
        ? chainConfigFromJson(chain, readChecked(join(configurations, name)))
        : null
      if (config !== null) this.#chains.set(chain, config)
    }
  }

  get options(): ClusterOptions | null {
    return this.#options
  }

  get configurations(): readonly ChainConfig[] {
    return [...this.#chains.values()]
  }

  /** Stores the options. They apply at once, and are durable before any later configuration is. */
  learnOptions(options: ClusterOptions): void {
    if (JSON.stringify(options) === JSON.stringify(this.#options)) return
    const json = JSON.stringify(withChecksum(options))
    this.#write(async () => {
      this.beforeStoring(options)
      await writeFileAtomicallyAsync(join(this.#directory, OPTIONS), `${json}\n`)
    })
    this.#options = options
    this.onOptions(options)
  }

  /** Stores a configuration if it is the newest of its chain, and calls `onStored` when that is durable. */
  learn(config: ChainConfig, onStored: () => void = () => {}): void {
    const { chain, epoch } = config
    const directory = join(this.#directory, CONFIGURATIONS)
    this.#write(async () => {
      if ((this.#chains.get(chain)?.epoch ?? -1) >= epoch) return
      this.beforeStoring(config)
      if (!existsSync(directory)) {
        mkdirSync(directory)
        await syncDirectoryAsync(this.#directory)
      }
      await writeJsonAtomicallyAsync(join(directory, `${chain}.json`), withChecksum(config))
      this.#chains.set(chain, config)
    }, onStored)
  }

  /** Resolves when everything so far is durable. @throws if a write has failed. */
  async flush(): Promise<void> {
    await this.#writes
    if (this.#failure !== null) throw this.#failure
  }

  #write(write: () => Promise<void>, onWritten: () => void = () => {}): void {
    this.#writes = this.#writes
      .then(async () => {
        if (this.#failure !== null) return
        await write().then(onWritten, (error) => {
          this.#failure = asError(error)
          this.onFailure(this.#failure)
        })
      })
      .catch(crashOnBug)
  }
}

/** Returns the JSON of a file without its checksum, or an empty text if the file is damaged. */
function readChecked(file: string): string {
  const json = readFileSync(file, 'utf8')
  return hasWrongChecksum(json) ? '' : json.replace(/,"checksum":\d+}/, '}')
}
