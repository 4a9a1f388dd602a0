"""The style sheet of the incident web pages, for widths from 360 px, in light and dark mode."""

STYLE = """
:root{color-scheme:light dark;--paper:#fbfbfa;--ink:#1b1d20;--soft:#5d636b;--line:#dfe1e4;--card:#fff;
--people:#b3261e;--asks:#8a5300;--mending:#1d5fa8;--over:#20713c}
@media(prefers-color-scheme:dark){:root{--paper:#0e1013;--ink:#d9dce0;--soft:#949ba4;--line:#272b31;--card:#16191d;
--people:#ff8a7e;--asks:#f0b35a;--mending:#7db7f5;--over:#74cf92}}
*{box-sizing:border-box}
html{-webkit-text-size-adjust:100%}
body{margin:0 auto;max-width:40rem;padding:.9rem 1rem 2.5rem;background:var(--paper);color:var(--ink);
font:1rem/1.45 system-ui,-apple-system,"Segoe UI",Roboto,"Noto Sans",sans-serif;overflow-wrap:anywhere}
bdi{unicode-bidi:isolate}
.people{--stage:var(--people)}.asks{--stage:var(--asks)}.mending{--stage:var(--mending)}.over{--stage:var(--over)}
.top{display:flex;justify-content:space-between;gap:1rem;margin:0;color:var(--soft);font-size:.85rem}
h1{margin:.5rem 0 .8rem;font-size:1.3rem;line-height:1.3;font-weight:650}
h2{margin:1.5rem 0 .4rem;font-size:.85rem;font-weight:600;color:var(--soft)}
.now{margin:0 0 .8rem;padding:.7rem .85rem;border-left:4px solid var(--stage);border-radius:0 .4rem .4rem 0;
background:var(--card);font-weight:600}
.warn{margin:0 0 .8rem;padding:.6rem .85rem;border:1px solid var(--asks);border-radius:.4rem;color:var(--asks)}
form{margin:0 0 .8rem}
button,.button{display:block;width:100%;min-height:3rem;padding:.7rem 1rem;border:1px solid var(--line);border-radius:.5rem;
background:var(--card);color:var(--ink);font:inherit;font-weight:600;text-align:center;text-decoration:none}
button.first{border-color:var(--ink);background:var(--ink);color:var(--paper)}
button:focus-visible,a:focus-visible,textarea:focus-visible{outline:3px solid var(--mending);outline-offset:2px}
textarea{display:block;width:100%;min-height:7rem;margin:.4rem 0 .8rem;padding:.7rem;border:1px solid var(--soft);border-radius:.5rem;
background:var(--card);color:var(--ink);font:inherit}
.who{margin:.4rem 0 0;color:var(--soft);font-size:.85rem;text-align:center}
figure{margin:1.1rem 0}
figcaption{color:var(--soft);font-size:.85rem}
svg{display:block;width:100%;height:auto;margin-top:.3rem}
svg text{fill:var(--soft);font-size:11px}
.grid{stroke:var(--line)}.mark{stroke:var(--soft);stroke-dasharray:3 3}
.curve{fill:none;stroke:var(--people);stroke-width:2;stroke-linejoin:round}.below{fill:var(--people);opacity:.16}
dl{margin:0}
dt{margin-top:.75rem;color:var(--soft);font-size:.85rem}
dd{margin:0}
samp{font-size:.85em;overflow-wrap:anywhere}
ul{margin:0;padding:0;list-style:none}
li{padding:.25rem 0}
li time{color:var(--soft);font-size:.85rem;margin-right:.5rem}
a{color:inherit}
.list a{display:block;margin:.6rem 0;padding:.7rem .85rem;border-left:4px solid var(--stage);border-radius:0 .4rem .4rem 0;
background:var(--card);font-weight:600;text-decoration:none}
.list small{display:block;font-weight:400;color:var(--soft)}
footer{margin-top:1.8rem;color:var(--soft);font-size:.85rem}
""".strip()
