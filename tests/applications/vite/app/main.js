import './style.css';

import('./cart.js').then((cart) => cart.show());
