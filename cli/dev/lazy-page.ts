/** Opens the port of the live page, but loads its code only at the first visit, to keep the start fast. */
import { pathToFileURL } from 'node:url'
import type { Logger } from '../../runtime/logger.ts'
import { resolvePackageFilePath } from '../../runtime/package-file.ts'
import type { DevStore } from '../../server/node/local/dev-store.ts'
import { LOOPBACK_ADDRESS, openPortForwarder } from '../../server/node/local/forwarder.ts'
import type * as DevPage from './page.ts'

/**
 * Listens on `port`, and forwards each connection to the page's own server, which it starts when needed.
 * @throws if the port is taken.
 */
export async function serveDevPageOnDemand(
  { port, secretFile }: { readonly port: number; readonly secretFile: string | undefined },
  store: DevStore,
  logger: Logger,
): Promise<{ readonly url: string; close(): Promise<void> }> {
  let page: ReturnType<typeof DevPage.serveDevWebPage> | null = null
  const load = async () => {
    const loaded: typeof DevPage = await import(
      pathToFileURL(resolvePackageFilePath('dist/bundle/dev-page.js')).href
    )
    return loaded.serveDevWebPage(store, secretFile)
  }
  // The page of a store with logins is loaded at once, because we must print the token in its URL.
  if (secretFile !== undefined) page = load()
  const fragment = page === null ? '' : new URL((await page).url).hash
  const forwarder = await openPortForwarder(port, async () => {
    page ??= load().catch((err) => {
      logger.error({ err }, 'the page cannot be served')
      page = null // the next visit tries again
      throw err
    })
    return [(await page).port]
  })
  return {
    url: `http://${LOOPBACK_ADDRESS}:${forwarder.port}/${fragment}`,
    async close() {
      forwarder.close()
      await (await page?.catch(() => null))?.close()
    },
  }
}
