import { Dialog } from '../parts/dialog.tsx'

/** The shortcuts as the dialog lists them. Most are implemented in ui/run/keyboard.ts. */
const SHORTCUTS: readonly (readonly [keys: string, effect: string])[] = [
  [
    '→, Page Down',
    'play to the next stop (press again to jump there); after the last stop, open the next slide',
  ],
  ['←, Page Up', 'go back to the previous stop'],
  ['n', 'open the next slide at once'],
  ['Space', 'play to the next stop, or pause; press a control that you have reached with Tab'],
  ['.', 'step to the next event that matters'],
  ['[ and ]', 'play slower or faster'],
  ['r, d, e', 'run to the next reconfiguration (r), dirty read (d) or election (e)'],
  ['f', 'enter or leave full screen, for a lecture'],
  ['i', 'show or hide the details'],
  ['Tab, then Enter', 'move to the next message or process, then pin the message or press the control'],
  ['Escape', 'unpin the message, or close a dialog or menu'],
  ['?', 'show this list'],
]

export function ShortcutsDialog({ onClose }: { readonly onClose: () => void }) {
  return (
    <Dialog title="Keys" onClose={onClose}>
      <dl class="keys-list">
        {SHORTCUTS.map(([keys, effect]) => (
          <div key={keys}>
            <dt>
              <kbd>{keys}</kbd>
            </dt>
            <dd>{effect}</dd>
          </div>
        ))}
      </dl>
    </Dialog>
  )
}
