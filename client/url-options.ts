/** Combines a store's URL with the options that were given beside it. */
import { readFileSync } from 'node:fs'
import { decodeUserText } from '../protocol/user-text.ts'
import type { TlsOptions, TlsSource } from '../transport/tls-options.ts'
import { badArgumentError } from './arguments.ts'
import { DEFAULT_STORE_URL, parseStoreUrl, type StoreUrl, type UrlTlsOptions } from './url.ts'

/** The options of `connect` that a URL can express. */
type Target = Omit<StoreUrl, 'tls'> & { readonly tls?: TlsSource }

/**
 * Returns the options of `connect`, completed with the parts of a URL. An option wins over the URL.
 *
 * @param url - Default: the environment variable `CATENARY_URL`, or else the address of `catenary dev`.
 * @throws {StoreError} `BAD_ARGUMENT`: the URL is invalid, or a file that it names cannot be read.
 */
export function mergeUrlOptions<Options extends Partial<Target>>(
  url: string | URL | undefined,
  options: Options,
): Options & Target {
  const { tls: urlTls, ...parts } =
    url === undefined
      ? parseStoreUrl(process.env['CATENARY_URL'] || DEFAULT_STORE_URL, 'connect: CATENARY_URL')
      : parseStoreUrl(url, 'connect: URL')
  const merged = { ...parts, ...withoutUndefined(options) }
  if (urlTls === undefined) return merged
  const fromUrl = readTlsFiles(urlTls)
  const { tls = {} } = options
  const merge = (own: TlsOptions) => ({ ...fromUrl, ...withoutUndefined(own) })
  return { ...merged, tls: typeof tls === 'function' ? () => merge(tls()) : merge(tls) }
}

/** Reads the files that a URL names. @throws {StoreError} `BAD_ARGUMENT`: a file cannot be read. */
export function readTlsFiles({ servername, fingerprint, ...paths }: UrlTlsOptions): TlsOptions {
  const files = Object.entries(paths).map(([name, path]) => {
    try {
      return [name, decodeUserText(readFileSync(path))]
    } catch (error) {
      throw badArgumentError(
        `the file of the URL’s option ${name} cannot be read: ${(error as Error).message}`,
      )
    }
  })
  return { ...Object.fromEntries(files), ...withoutUndefined({ servername, fingerprint }) }
}

const withoutUndefined = <Given extends object>(given: Given) =>
  Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined)) as Given
