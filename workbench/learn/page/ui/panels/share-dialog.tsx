import { useRef, useState } from 'preact/hooks'
import { Dialog } from '../parts/dialog.tsx'
import { currentAddress } from '../run/address.ts'
import { showsBoard, usePageStore } from '../run/page-store.ts'

/**
 * Copies a text, and returns whether that worked.
 * @param fallbackArea - a text area with the same text. It is selected if the Clipboard API fails.
 */
async function copyToClipboard(text: string, fallbackArea: HTMLTextAreaElement | null): Promise<boolean> {
  try {
    await navigator.clipboard.writeText(text)
    return true
  } catch {
    // The browser may lack the Clipboard API or deny its use, for example on a page served without HTTPS.
    fallbackArea?.select()
    return document.execCommand('copy')
  }
}

function downloadTextFile({ name, text }: { readonly name: string; readonly text: string }): void {
  const anchor = document.createElement('a')
  anchor.href = URL.createObjectURL(new Blob([text], { type: 'text/plain' }))
  anchor.download = name
  anchor.click()
  URL.revokeObjectURL(anchor.href)
}

/** Offers the run as a link, and as a scenario file that the test suite can replay. */
export function ShareDialog({ onClose }: { readonly onClose: () => void }) {
  const page = usePageStore()
  const [copyStatus, setCopyStatus] = useState('')
  const linkArea = useRef<HTMLTextAreaElement>(null)
  const scenarioArea = useRef<HTMLTextAreaElement>(null)
  const board = showsBoard(page.state) ? page.player.board : null
  // A `file:` URL would not work on another computer.
  const isFile = location.protocol === 'file:'
  const link = `${isFile ? '' : location.href.replace(/#.*/, '')}#${currentAddress(page)}`
  const scenarioText = board?.toScenario() ?? ''
  const onCopy = async (text: string, area: HTMLTextAreaElement | null) => {
    setCopyStatus((await copyToClipboard(text, area)) ? 'copied' : 'press Ctrl+C to copy what is selected')
  }
  return (
    <Dialog title="Share this run" onClose={onClose}>
      <section>
        <p>This link opens exactly what you see now.</p>
        {isFile && (
          <p>
            You have opened this page from your disk, so the link has no address. Add it to the address of the
            page, on any computer that has the page.
          </p>
        )}
        <textarea ref={linkArea} readOnly rows={3} value={link} aria-label="link to this run" />
        <p class="dialog-buttons">
          <button type="button" class="primary" onClick={() => void onCopy(link, linkArea.current)}>
            Copy the link
          </button>
        </p>
      </section>
      <section hidden={board === null}>
        <p>The same run as a scenario file, which the test suite can replay:</p>
        <textarea ref={scenarioArea} readOnly rows={10} value={scenarioText} aria-label="scenario" />
        <p class="dialog-buttons">
          <button type="button" onClick={() => void onCopy(scenarioText, scenarioArea.current)}>
            Copy it
          </button>
          <button
            type="button"
            onClick={() => downloadTextFile({ name: 'run.scenario.txt', text: scenarioText })}
          >
            Save it
          </button>
        </p>
      </section>
      <p class="hint">
        <span role="status">{copyStatus}</span>{' '}
        {board !== null && (
          <>
            Hash of the whole run: <code class="hash">{board.hash}</code>
          </>
        )}
      </p>
    </Dialog>
  )
}
