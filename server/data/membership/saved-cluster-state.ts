/**
 * Stores on a data server's own disk what it knows about its cluster: the cluster's options, and the newest
 * configuration of each of its chains. `catenary coordinator recover` uses this to restore coordinators that
 * have lost their data. A server also starts from it when no coordinator answers.
 */

import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { ClusterOptions } from '../../../protocol/cluster.ts'
import { asChainId, type ChainId } from '../../../protocol/ids.ts'
import { asError } from '../../../runtime/as-error.ts'
import { chainConfigFromJson, clusterOptionsFromJson } from '../../../runtime/cluster-znodes.ts'
import {
  readTextFile,
  writeFileAtomicallyAsync,
  writeJsonAtomicallyAsync,
} from '../../../storage/files/atomic-file.ts'
import { hasWrongChecksum, withChecksum } from '../../../storage/files/checked-json.ts'
import { joinPath, namesIn, syncPath, syncPathAsync } from '../../../storage/files/directories.ts'
import type { FileSystem, StorageEnvironment } from '../../../storage/files/storage-environment.ts'

const OPTIONS_FILE = 'cluster.json'
const CONFIGURATIONS_FOLDER = 'configurations'

export class SavedClusterState {
  readonly #environment: StorageEnvironment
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

  /**
   * @param directory - the data directory. A damaged file counts as missing, because the
   * coordinators or the other members have the same information.
   */
  constructor(environment: StorageEnvironment, directory: string) {
    const { files } = environment
    this.#environment = environment
    this.#directory = directory
    syncSavedFiles(files, directory)
    const file = joinPath(directory, OPTIONS_FILE)
    if (files.size(file) !== null) this.#options = clusterOptionsFromJson(readChecked(files, file))
    for (const config of readSavedConfigurations(files, directory)) this.#chains.set(config.chain, config)
  }

  get options(): ClusterOptions | null {
    return this.#options
  }

  get configurations(): readonly ChainConfig[] {
    return [...this.#chains.values()]
  }

  /** Stores the options. They apply at once, and become durable before any later configuration. */
  learnOptions(options: ClusterOptions): void {
    if (JSON.stringify(options) === JSON.stringify(this.#options)) return
    const json = JSON.stringify(withChecksum(options))
    this.#write(() =>
      writeFileAtomicallyAsync(this.#environment, joinPath(this.#directory, OPTIONS_FILE), `${json}\n`),
    )
    this.#options = options
    this.onOptions(options)
  }

  /** Stores a configuration if it is the newest of its chain, and calls `onStored` when it is durable. */
  learn(config: ChainConfig, onStored: () => void = () => {}): void {
    const { chain, epoch } = config
    const folder = joinPath(this.#directory, CONFIGURATIONS_FOLDER)
    this.#write(async () => {
      if ((this.#chains.get(chain)?.epoch ?? -1) >= epoch) return
      const { files } = this.#environment
      if (files.size(folder) === null) {
        files.createDirectory(folder)
        await syncPathAsync(files, this.#directory)
      }
      await writeJsonAtomicallyAsync(
        this.#environment,
        joinPath(folder, `${chain}.json`),
        withChecksum(config),
      )
      this.#chains.set(chain, config)
    }, onStored)
  }

  /**
   * Resolves when all writes so far are durable.
   * @throws if a write has failed.
   */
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
      .catch(this.#environment.onBug)
  }
}

/**
 * Syncs the saved files. A killed process may have left its last write only in the page cache. Without this:
 * 1. The next process reads that configuration, assumes that it is durable, and obeys it.
 * 2. The power fails, and the disk has the older configuration.
 */
function syncSavedFiles(files: FileSystem, directory: string): void {
  const folder = joinPath(directory, CONFIGURATIONS_FOLDER)
  const paths = namesIn(files, folder).map((name) => joinPath(folder, name))
  for (const path of [...paths, folder, directory]) if (files.size(path) !== null) syncPath(files, path)
}

/** Returns the configurations in a data directory, without the damaged ones. */
export function readSavedConfigurations(
  files: Pick<FileSystem, 'list' | 'read'>,
  directory: string,
): ChainConfig[] {
  const folder = joinPath(directory, CONFIGURATIONS_FOLDER)
  return namesIn(files, folder).flatMap((name) => {
    if (!name.endsWith('.json')) return []
    const chain = asChainId(name.replace(/\.json$/, ''))
    return chainConfigFromJson(chain, readChecked(files, joinPath(folder, name))) ?? []
  })
}

/** Returns the JSON of a file without its checksum, or an empty text if the file is damaged. */
function readChecked(files: Pick<FileSystem, 'read'>, file: string): string {
  const json = readTextFile(files, file)
  return hasWrongChecksum(json) ? '' : json.replace(/,"checksum":\d+}/, '}')
}
