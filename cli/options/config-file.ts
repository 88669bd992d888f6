import { readFileNamedByOption, UsageError } from './parse-values.ts'

/** Returns the options in the file of `--config`. @throws {UsageError} if it is not a JSON object. */
export function readConfigFile(path: string): object {
  const text = readFileNamedByOption('--config', path)
  let options: unknown
  try {
    options = JSON.parse(text)
  } catch (error) {
    // The parser's message may quote the file, which may hold a password.
    const [where = ''] = /\(line \d+ column \d+\)/.exec((error as Error).message) ?? []
    throw new UsageError(
      `--config ${path} is not JSON, which allows no comments and no trailing commas ${where}`.trim(),
    )
  }
  if (typeof options === 'object' && options !== null && !Array.isArray(options)) return options
  throw new UsageError(`--config ${path} must hold an object, such as {"timeout": "20s"}`)
}
