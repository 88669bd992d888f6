/** The one check by which servers, coordinators and nodes refuse a data directory of another format. */

import * as v from 'valibot'
import type { ClusterOptions } from '../../protocol/cluster.ts'
import { parseJsonWithSchema } from '../../protocol/json.ts'
import {
  FINISH_EARLIER_UPGRADE,
  mayGoBackToRelease05,
  RELEASE_0_5_DIRECTORY_FORMAT,
} from '../../protocol/release-0-5.ts'

/**
 * The format of all data directories. Raise it with every change of what the files hold, or of what a log
 * entry does when it is applied. Servers, coordinators and nodes share the number, so either all processes of
 * a cluster refuse their directories or none does. The earlier release can then still start the cluster.
 */
export const DIRECTORY_FORMAT_VERSION = 9

/** The formats on which this build starts, the oldest first. */
export const READABLE_DIRECTORY_FORMATS = [RELEASE_0_5_DIRECTORY_FORMAT, DIRECTORY_FORMAT_VERSION] as const
export type DirectoryFormat = (typeof READABLE_DIRECTORY_FORMATS)[number]

/**
 * Returns the format that a directory must have before it stores anything of this protocol version. So the
 * previous release starts on a directory until the upgrade is finished, and refuses it from then on.
 *
 * @param current - the format that the directory has. The result is never lower.
 */
export const directoryFormatFor = (
  cluster: Pick<ClusterOptions, 'protocolVersion'>,
  current: DirectoryFormat,
): DirectoryFormat => (mayGoBackToRelease05(cluster) ? current : DIRECTORY_FORMAT_VERSION)

/** The fields that mean the same in every format. `version` is the release that last used the directory. */
const formatSchema = v.object({ format: v.number(), version: v.optional(v.unknown()) })

/**
 * Checks the format's number. Call this before anything in the directory is written, even its lock.
 *
 * @param options.release - the release of this build, such as `0.5.0`.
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
      `reads only the formats ${READABLE_DIRECTORY_FORMATS.join(' and ')}. Nothing was changed. ${adviceFor(found.format)}`,
  )
}

function adviceFor(format: number): string {
  if (format > DIRECTORY_FORMAT_VERSION)
    return 'Start the newer version that has written it. The data is not damaged.'
  if (format === READABLE_DIRECTORY_FORMATS[0] - 1) return FINISH_EARLIER_UPGRADE
  return (
    'Start the cluster with the build that used it last, and run its `catenary backup take`. Then start this build on empty ' +
    'directories, and run `catenary restore`. "Upgrading" in docs/operating/UPGRADING.md has the steps.'
  )
}
