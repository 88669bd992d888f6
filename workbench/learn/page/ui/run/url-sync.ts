/** Keeps the page, the address bar and the browser's history in sync. */
import { currentAddress, openAddress } from './address.ts'
import type { PageStore } from './page-store.ts'

/** Browsers limit how often a page may change its URL. */
const WRITE_EVERY_MS = 350

/** What an entry of the history keeps besides its address. It is not a part of the run, so no link has it. */
export interface HistoryState {
  readonly details?: boolean
  /** The reader's place in the essay: one of its sections, and how far below the window's top that begins. */
  readonly place?: { readonly section: number; readonly top: number }
}

export const historyState = (): HistoryState => history.state ?? {}

/** Opens what the URL names, and from then on keeps the URL and the page in sync. */
export function syncPageWithUrl(page: PageStore): Promise<void> {
  let pendingOpenCount = 0
  let lastWriteMs = -Infinity
  let isWriteScheduled = false
  /** True if the next address gets an entry of its own in the history. */
  let addsEntry = false
  /** The reason why the address could not be opened. The visitor can correct the address while it is shown. */
  let addressError: string | null = null
  /** The URL that the page shows. `location` changes a moment before the page is told. */
  let shownUrl = location.href

  const write = () => {
    const { player, state } = page
    const isOpening = pendingOpenCount > 0 || player.loading || location.href !== shownUrl
    if (isOpening || (addressError !== null && player.error === addressError)) return
    const address = currentAddress(page)
    const isSameAddress = address === location.hash.slice(1)
    if (isSameAddress && historyState().details === state.details) return
    const method = addsEntry && !isSameAddress ? 'pushState' : 'replaceState'
    history[method]({ ...historyState(), details: state.details }, '', isSameAddress ? null : `#${address}`)
    addsEntry = false
    shownUrl = location.href
    lastWriteMs = performance.now()
  }
  const writeSoon = () => {
    if (isWriteScheduled) return
    isWriteScheduled = true
    setTimeout(
      () => {
        isWriteScheduled = false
        write()
      },
      lastWriteMs + WRITE_EVERY_MS - performance.now(),
    )
  }
  const open = async (url: string) => {
    const address = new URL(url).hash.slice(1)
    const comesFromEssay = page.state.route.type === 'essay'
    shownUrl = location.href
    addsEntry = false
    pendingOpenCount++
    // A link to a cluster's run or an edited history opens with the controls with which it was made.
    const isSharedRun = /^(board|\d+\/)[^?]*\?(.*&)?(do|history)=/.test(address) && !comesFromEssay
    page.set({ details: historyState().details ?? (page.state.details || isSharedRun) })
    await openAddress(page, address).finally(() => pendingOpenCount--)
    addressError = page.player.error
    writeSoon()
  }
  page.keepRunInHistory = () => {
    if (pendingOpenCount > 0) return
    write()
    addsEntry = location.hash.includes('?')
  }
  // The essay restores the reader's place itself, and all other views open at their top.
  history.scrollRestoration = 'manual'
  page.onChange(writeSoon)
  page.player.onPaint(writeSoon)
  // The address must be up to date before a link leaves it.
  addEventListener('click', ({ target }) => target instanceof Element && target.closest('a') && write(), true)
  addEventListener('hashchange', ({ newURL }) => void open(newURL))
  return open(location.href)
}
