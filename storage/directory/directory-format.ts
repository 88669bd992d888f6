/** The one check by which servers, coordinators and nodes refuse a data directory of another format. */

import * as v from 'valibot'
import { parseJsonWithSchema } from '../../protocol/json.ts'
import { quoteForShell } from '../../runtime/shell-word.ts'

/**
 * The format of all data directories. Raise it with every change of what the files hold, or of what a log
 * entry does when it is applied. Servers, coordinators and nodes share the number, so either all processes of
 * a cluster refuse their directories or none does. The earlier release can then still start the cluster.
 */
export const DIRECTORY_FORMAT_VERSION = 9

/**
 * The formats on which this build starts, the oldest first. Never remove one. A directory is marked with
 * `DIRECTORY_FORMAT_VERSION` before its first write, because an earlier release could misread that write.
 */
export const READABLE_DIRECTORY_FORMATS = [6, 7, 8, DIRECTORY_FORMAT_VERSION] as const

/** The formats that only `catenary backup take --directory` reads. Formats 4 and 5 were never released. */
export const BACKUP_ONLY_DIRECTORY_FORMATS: readonly number[] = [1, 2, 3]

/** The fields that mean the same in every format. `version` is the release that last used the directory. */
const formatSchema = v.object({ format: v.number(), version: v.optional(v.unknown()) })

/**
 * Checks the format's number. Call this before anything in the directory is written, even its lock.
 *
 * @param options.release - the release of this build, such as `1.2.3`.
 * @param json - the text of `identity.json` or `node.json`. A text without a format number is accepted, and
 * the caller's parser reports the damage.
 * @throws if the directory has an older or a newer format.
 */
export function checkDirectoryFormat(
  { path, release }: { readonly path: string; readonly release: string },
  json: string,
): void {
  const found = parseJsonWithSchema(formatSchema, json)
  if (found === null || READABLE_DIRECTORY_FORMATS.some((format) => format === found.format)) return
  const writer = typeof found.version === 'string' ? ` from version ${found.version}` : ''
  throw new Error(
    `data directory ${path} has format ${found.format}${writer}, and this build of version ${release} ` +
      `starts only on the formats ${READABLE_DIRECTORY_FORMATS[0]} to ${DIRECTORY_FORMAT_VERSION}. Nothing was changed. ${adviceFor(found.format, path)}`,
  )
}

function adviceFor(format: number, path: string): string {
  if (format > DIRECTORY_FORMAT_VERSION)
    return 'Start the newer version that has written it. The data is not damaged.'
  const backUp = BACKUP_ONLY_DIRECTORY_FORMATS.includes(format)
    ? `Run \`catenary backup take all.backup --directory ${quoteForShell(path)}\`, and repeat --directory for each other directory of the cluster.`
    : 'Start the cluster with the build that used it last, and run its `catenary backup take all.backup`.'
  return `${backUp} Then start this build on empty directories, and run \`catenary restore all.backup\`. docs/operating/UPGRADING.md has the steps.`
}
