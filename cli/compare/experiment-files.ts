/** Finds and reads the files of experiments: the user's own, and those that come with Catenary. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { basename, dirname, join, resolve, sep } from 'node:path'
import { decodeUserText } from '../../protocol/user-text.ts'
import { resolvePackageFilePath } from '../../runtime/package-file.ts'
import {
  type ExperimentDescription,
  parseExperimentDescription,
} from '../../workbench/compare/description/description.ts'
import { ExperimentError } from '../../workbench/compare/description/experiment-error.ts'

export const PACKAGE_FOLDER = resolvePackageFilePath('.')
const BUILT_IN_FOLDER = join(PACKAGE_FOLDER, 'workbench/compare/experiments')

/** Lists the built-in experiments, such as `read-scaling`. Those in a folder (`papers/craq-4`) come last. */
export const listBuiltInExperiments = (): string[] =>
  readdirSync(BUILT_IN_FOLDER, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.json'))
    .map((path) => path.slice(0, -'.json'.length).replaceAll(sep, '/'))
    .sort(
      (a, b) =>
        Number(a.includes('/')) - Number(b.includes('/')) || a.localeCompare(b, 'en', { numeric: true }),
    )

/** Returns the beginning of the names of an experiment's output files. */
export const experimentOutputFilePrefix = (nameOrPath: string): string =>
  basename(nameOrPath).replace(/(\.results)?\.json$/, '')

/**
 * Reads a built-in experiment by its name, or a file by its path. The paths in a file start at its folder.
 *
 * @throws {ExperimentError} there is no such experiment, or its file is invalid.
 */
export function readExperiment(nameOrPath: string): ExperimentDescription {
  const path = listBuiltInExperiments().includes(nameOrPath)
    ? join(BUILT_IN_FOLDER, `${nameOrPath}.json`)
    : nameOrPath
  if (!existsSync(path))
    throw new ExperimentError(
      'there is no such file, and no such experiment; `catenary compare --list` names them',
    )
  let data: unknown
  try {
    data = JSON.parse(decodeUserText(readFileSync(path)))
  } catch (error) {
    throw new ExperimentError(`it cannot be read as JSON: ${(error as Error).message}`)
  }
  const description = parseExperimentDescription(data)
  const { trace, latencies } = description
  return {
    ...description,
    ...(trace !== undefined && { trace: resolve(dirname(path), trace) }),
    ...(latencies !== undefined && { latencies: resolve(dirname(path), latencies) }),
  }
}
